package keyfile

import (
	"cmp"
	"crypto/ecdh"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"math/big"
	"regexp"
	"slices"
	"strings"
)

// trace is a sign that a file is not a secret. Each is too long to occur in random bytes.
type trace struct {
	pattern *regexp.Regexp // matches text that has one rune for each byte
	problem string
}

const (
	advice  = "; save the whole key as PEM or JWK"
	damaged = "contains a key that is damaged, encrypted, or in an unsupported form" + advice
	numbers = "contains the numbers of a key" + advice
)

// keyTraces occur inside of encoded keys.
var keyTraces = []trace{ //nolint:gochecknoglobals // a constant table
	{
		regexp.MustCompile(`\x00\x00\x00[\x07-\x40](sk-)?(ssh-|ecdsa-)|openssh-key-v1`),
		"contains an OpenSSH key; convert it to PEM, for example with: ssh-keygen -e -m PKCS8 -f FILE",
	},
	// The object identifiers of RSA, of ECDSA and DSA, and of the Edwards curves.
	{regexp.MustCompile(`\x2a\x86\x48\x86\xf7\x0d|\x06[\x07\x08]\x2a\x86\x48\xce|\x3d\x02\x01\x06[\x05\x08][\x2a\x2b]|\x05\x06\x03\x2b\x65[\x6e-\x71]`), damaged},
	// The beginning of an RSA modulus, the usual exponent, and the header of Windows.
	{regexp.MustCompile(`\x02\x82[\x01\x02][\x01\x81]\x00[\x80-\xff]|\x02\x03\x01\x00\x01|RSA[12]\x00[\x08\x0c\x10]\x00`), damaged},
}

// textTraces occur around keys, and in public texts that people save instead of a key.
var textTraces = []trace{ //nolint:gochecknoglobals // a constant table
	{regexp.MustCompile(`(?i:--- ?(BEGIN|END) )|(BEGIN|END) [A-Z0-9 ]*(KEY|CERTIFICATE)`), "PEM: has no complete block" + advice},
	{regexp.MustCompile(`\bkty[\s"'\\:=>]+(RSA|EC|OKP|oct)\b`), "contains a JWK that is not valid JSON"},
	// A key as OpenSSL or XML prints it, the usual exponent in base64, and DER as a list of bytes or with escapes.
	{regexp.MustCompile(`Modulus[:=>]|Public-Key:|[\s"'=:,]AQAB(["'\s]|$)|^\W*48([\s,]+-?\d{1,3}){43}|\\x86H\\x(86|ce)|=\\x02\\x01\\x06|\\x03\+ep`), numbers},
	{regexp.MustCompile(`(PUBLIC_?KEY|public_?[kK]ey|VERIFYING_KEY)\w* *[=:]`), damaged},
	{regexp.MustCompile(`^(\x1f\x8b\x08[\x00\x08]|PK\x03\x04)`), "is an archive; unpack it"},
	{regexp.MustCompile(`(?i)^\s*(<!doctype|<html|<\?xml|(version )?https?://)`), "contains a web page or a URL instead of a key"},
	{regexp.MustCompile(`sb_publishable_|\bpk_(live|test)_|"role": ?"anon"`), "contains a publishable API key, which every visitor knows; use the key that signs your tokens"},
	{regexp.MustCompile(`(?ms)^(export )?[A-Z_]{4,}=[^=\s].*^(export )?[A-Z_]{4,}=[^=\s]`), "contains several variables; keep only the line with the key"},
}

// checkSecret returns an error if a file in which no key was found cannot be a secret.
func checkSecret(data []byte) error {
	value := Value(data)
	decoded := decode(value)
	if isPoint(data) || isPoint(decoded) {
		return errors.New(numbers)
	}

	asInJWK := strings.ContainsAny(value, "-_")                                    // base64url
	asInOpenSSL := strings.Contains(value, ":") || value == strings.ToUpper(value) // 00:c3:5f or C35F
	usualNotation := asInJWK || asInOpenSSL
	if usualNotation && isModulus(decoded) {
		return errors.New(numbers)
	}

	traces := slices.Concat(keyTraces, textTraces)
	return cmp.Or(checkTraces(data, maxLayers, traces), checkTraces([]byte(strings.ReplaceAll(value, "\x00", "")), 0, traces))
}

var (
	notBase64 = regexp.MustCompile(`[^A-Za-z0-9+/]+`)
	notHex    = regexp.MustCompile(`0x|[^A-Fa-f0-9]+`)
)

// checkTraces searches data, and all that it can encode. It decodes from each possible
// offset, so that the search does not depend on where a key begins or what is missing.
func checkTraces(data []byte, layers int, traces []trace) error {
	runes := make([]rune, len(data))
	for i, b := range data {
		runes[i] = rune(b)
	}

	text := string(runes)
	for _, t := range traces {
		if t.pattern.MatchString(text) {
			return errors.New(t.problem)
		}
	}
	if layers == 0 || len(data) < 8 {
		return nil
	}

	text = unescape(strings.ReplaceAll(text, "\x00", ""))
	for _, encoding := range []struct {
		digits string
		group  int
		decode func(string) ([]byte, error)
	}{
		{notBase64.ReplaceAllString(strings.NewReplacer("-", "+", "_", "/").Replace(text), ""), 4, base64.RawStdEncoding.DecodeString},
		{notHex.ReplaceAllString(text, ""), 2, hex.DecodeString},
	} {
		for offset := range min(encoding.group, len(encoding.digits)) {
			decoded, _ := encoding.decode(encoding.digits[offset:]) // an incomplete last group does not matter
			if err := checkTraces(decoded, layers-1, traces); err != nil {
				return err
			}
		}
	}
	return nil
}

// isPoint reports whether data ends with the coordinates of a point on a curve of ECDSA.
func isPoint(data []byte) bool {
	const uncompressed = 4
	for size, curve := range map[int]ecdh.Curve{64: ecdh.P256(), 96: ecdh.P384(), 132: ecdh.P521()} {
		if _, err := curve.NewPublicKey(append([]byte{uncompressed}, data[max(len(data)-size, 0):]...)); err == nil {
			return true
		}
	}
	return false
}

// isModulus reports whether data can be the modulus of an RSA key: it has such a size, and
// no small factor. One of 40 random numbers of this size passes, too. Therefore only the
// notations of JWKs and of OpenSSL are tested, in which such long secrets are rare.
func isModulus(data []byte) bool {
	n := new(big.Int).SetBytes(data)
	if !slices.Contains([]int{2048, 3072, 4096}, n.BitLen()) {
		return false
	}

	for factor := int64(2); factor < 1<<16; factor++ {
		if new(big.Int).Mod(n, big.NewInt(factor)).Sign() == 0 {
			return false
		}
	}
	return true
}
