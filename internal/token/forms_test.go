package token

import (
	"bytes"
	"encoding/base64"
	"encoding/binary"
	"encoding/hex"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"net/url"
	"strconv"
	"strings"
	"testing"
	"unicode/utf16"

	"github.com/golang-jwt/jwt/v5"
)

func wide(order binary.AppendByteOrder, text string) string {
	var data []byte
	for _, unit := range utf16.Encode([]rune(text)) {
		data = order.AppendUint16(data, unit)
	}
	return string(data)
}

func b64(text string) string { return base64.StdEncoding.EncodeToString([]byte(text)) }

// savings are what editors, shells and files of settings do to any text.
var savings = map[string]func(string) string{
	"plain":    func(s string) string { return s },
	"CRLF":     func(s string) string { return strings.ReplaceAll(s+"\n", "\n", "\r\n") },
	"BOM":      func(s string) string { return "\ufeff" + s },
	"UTF-16LE": func(s string) string { return wide(binary.LittleEndian, "\ufeff"+s+"\r\n") },
	"UTF-16BE": func(s string) string { return wide(binary.BigEndian, s) },
	"quotes":   func(s string) string { return "'" + s + "'\n" },
	".env":     func(s string) string { return "# of the login\nexport JWT_KEY=" + strconv.Quote(s) + "\n" },
	"pasted":   func(s string) string { return "\u00a0" + s + "\u200b\n\n" },
}

func derOf(p pair) string {
	b, _ := pem.Decode(p.public)
	return string(b.Bytes)
}

func TestPublicKeyInEveryFormVerifiesItsTokens(t *testing.T) {
	for _, algorithm := range []string{"RS256", "ES256", "EdDSA"} {
		p := pairs()[algorithm]
		text, raw, set := string(p.public), derOf(p), string(jwks(t, map[string]pair{"1": p}))
		files := map[string]string{"DER": raw}
		for name, form := range map[string]string{
			"PEM":            text,
			"base64":         b64(raw),
			"base64url":      base64.RawURLEncoding.EncodeToString([]byte(raw)),
			"hex":            hex.EncodeToString([]byte(raw)),
			"hex, colons":    strings.ReplaceAll(fmt.Sprintf("% X", raw), " ", ":"),
			"base64 of PEM":  b64(text),
			"one line":       strings.ReplaceAll(text, "\n", ""),
			"spaces":         strings.ReplaceAll(text, "\n", " "),
			"escaped":        strings.ReplaceAll(text, "\n", `\n`),
			"in a URL":       url.QueryEscape(text),
			"YAML":           "key: |\n  " + strings.ReplaceAll(text, "\n", "\n  "),
			"no first line":  text[strings.Index(text, "\n")+1:],
			"no last line":   strings.TrimSuffix(text, "-----END PUBLIC KEY-----\n"),
			"long dashes":    strings.ReplaceAll(text, "-----", "——"),
			"wrong type":     strings.ReplaceAll(text, "PUBLIC KEY", "CERTIFICATE"),
			"Keycloak realm": `{"realm":"app","public_key":"` + b64(raw) + `","tokens-not-before":0}`,
			"JWKS":           set,
			"list of JWKs":   set[len(`{"keys":`) : len(set)-1],
			"base64 of JWKS": b64(set),
		} {
			for how, save := range savings {
				files[name+", "+how] = save(form)
			}
		}
		signed := p.sign(t, "", nil)
		for name, file := range files {
			read, err := readKeys([]byte(file))
			keys := read.keys
			if v, _ := newRules(Default()).check(signed, newKeySet(keys, false), anyTime); len(keys) != 1 || v.outcome != accepted {
				t.Errorf("%s, %s: %d keys, %s, %v", algorithm, name, len(keys), v.outcome, err)
			}
		}
	}
}

func TestOtherTextInTokenKeysIsNeverASecret(t *testing.T) {
	rsa, ec := derOf(pairs()["RS256"]), derOf(pairs()["ES256"])
	modulus, raw := rsa[33:33+256], derOf(pairs()["EdDSA"])[12:]
	for name, form := range map[string]string{
		"raw Ed25519":          raw,
		"Ed25519 in base64":    b64(raw),
		"x of Ed25519":         base64.RawURLEncoding.EncodeToString([]byte(raw)),
		"Ed25519 in hex":       hex.EncodeToString([]byte(raw)),
		"cut at the end":       b64(rsa)[:200],
		"cut at the beginning": b64(rsa)[65:],
		"a character is lost":  b64(ec)[:70] + b64(ec)[71:],
		"Ed25519, cut":         b64(derOf(pairs()["EdDSA"]))[:50],
		"base64 of a cut key":  b64(b64(rsa)[:200]),
		"hexdump":              hex.Dump([]byte(rsa)),
		"OpenSSH":              "ssh-ed25519 " + b64("\x00\x00\x00\x0bssh-ed25519\x00\x00\x00\x20"+modulus[:32]) + " ada@laptop",
		"point":                hex.EncodeToString([]byte(ec[len(ec)-65:])),
		"modulus":              strings.ReplaceAll(fmt.Sprintf("00 % x", modulus), " ", ":"),
		"modulus of OpenSSL":   fmt.Sprintf("%X", modulus),
		"lower case":           strings.ToLower(string(pairs()["ES256"].public)),
		"decimal bytes":        fmt.Sprintf("%d", []byte(ec)),
		"DER saved as text":    strings.ToValidUTF8(ec, "?"),
		"XML":                  "<RSAKeyValue><Modulus>" + b64(modulus) + "</Modulus></RSAKeyValue>",
		"JWK as YAML":          "kty: OKP\ncrv: Ed25519\nx: " + b64(modulus[:32]),
		"anon key":             unsigned(`{"alg":"HS256"}`, `{"iss":"supabase","role":"anon"}`),
		"URL":                  "https://auth.example.com/.well-known/jwks.json",
		"error page":           "<html><body>404 Not Found, and some more</body></html>",
		"one of two is cut":    string(pairs()["ES256"].public) + b64(rsa)[:200],
	} {
		for how, save := range savings {
			if read, err := readKeys([]byte(save(form))); err == nil {
				t.Errorf("%s, %s: read as %v", name, how, read.keys[0].methods)
			}
		}
	}
}

func TestKeyInACommentIsNotUsed(t *testing.T) {
	old := "# " + strings.ReplaceAll(string(pairs()["RS256"].public), "\n", "\n# ")
	if keys := set(t, []byte(old+"\n"+b64(derOf(pairs()["ES256"])))).keys; len(keys) != 1 || !keys[0].verifies("ES256") {
		t.Errorf("%d keys", len(keys))
	}
	if _, err := readKeys([]byte(old)); err == nil {
		t.Error("the comment alone was accepted")
	}
}

func TestUnusedFieldsOfAKeyNeverReject(t *testing.T) {
	p := pairs()["RS256"]
	for _, field := range []string{
		`"x5t":"` + strings.Repeat("AB", 20) + `","x5c":["AAAA"]`, `"x5c":"no list"`, `"x5t#S256":7`, `"x5u":{}`, `"key_ops":["verify","own"]`, `"alg":null`,
	} {
		file := bytes.Replace(jwks(t, map[string]pair{"1": p}), []byte(`"kid":"1"`), []byte(`"kid":1,`+field), 1)
		if v, _ := newRules(Default()).check(p.sign(t, "1", nil), set(t, file), anyTime); v.outcome != accepted {
			t.Errorf("%s: %v", field, v.err())
		}
	}
	mixed := bytes.Replace(jwks(t, map[string]pair{"1": p}), []byte(`[`), []byte(`[{"kty":7},`), 1)
	if keys, skipped, err := readJWKS(mixed); len(keys) != 1 || len(skipped) != 1 || err != nil {
		t.Errorf("a flawed key next to a good one: %d keys, %v, %v", len(keys), skipped, err)
	}
}

func TestEd25519HasTwoNames(t *testing.T) {
	p := pairs()["EdDSA"]
	for _, ofKey := range methodsEd25519() {
		keys := set(t, bytes.Replace(jwks(t, map[string]pair{"1": p}), []byte("EdDSA"), []byte(ofKey), 1))
		for _, ofToken := range methodsEd25519() {
			token := jwt.New(jwt.SigningMethodEdDSA)
			token.Header["alg"] = ofToken
			signed, _ := token.SignedString(p.signer.key.private)
			if v, _ := newRules(Default()).check(signed, keys, anyTime); v.outcome != accepted {
				t.Errorf("key %s, token %s: %v", ofKey, ofToken, v.err())
			}
		}
	}
}

func TestClaimsAsWebFrameworksWriteThem(t *testing.T) {
	p := pairs()["HS256"]
	for text, userClaim := range map[string]string{
		`{"sub":42,"jti":7,"iss":"http://localhost/api/login"}`:                        "sub",
		`{"sub":"42","scp":"user","aud":null}`:                                         "sub",
		`{"sub":"42","aud":3,"iat":"1600000000.25","nbf":"1600000000.25","exp":"4e9"}`: "sub",
		`{"sub":42,"iss":null,"iat":1600000000000}`:                                    "sub",
		`{"sub":42,"iat":"2020-09-13 12:26:40 UTC"}`:                                   "sub",
		`{"token_type":"access","user_id":42,"sub":null}`:                              "user_id",
	} {
		var claims map[string]any
		json.Unmarshal([]byte(text), &claims)
		rules := newRules(config(func(c *Config) { c.UserClaim, c.Audience = userClaim, []string{"*"} }))
		if v, _ := rules.check(p.sign(t, "", claims), set(t, p.public), anyTime); v.grant == nil || v.grant.User != "42" {
			t.Errorf("%s: %+v, %v", text, v.grant, v.err())
		}
	}
}
