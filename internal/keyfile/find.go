package keyfile

import (
	"bytes"
	"crypto/x509"
	"encoding/asn1"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"encoding/pem"
	"errors"
	"regexp"
	"slices"
	"strings"
)

// Material contains the keys of a file.
type Material struct {
	Blocks []*pem.Block // keys and certificates; see [Key]
	JWKs   [][]byte     // JSON values, each with one or more JSON Web Keys
	Rest   string       // text around them
}

// Found reports whether m contains any key.
func (m Material) Found() bool { return len(m.Blocks)+len(m.JWKs) > 0 }

// maxLayers is how often a key can be encoded: a Kubernetes Secret has the base64 of PEM.
const maxLayers = 3

// Find returns the key material in a file, which is empty if the file has none. A damaged key is an
// error, with which Find returns the keys that it could read.
func Find(data []byte) (Material, error) {
	// Each round looks for keys as DER, as one JSON value, and within text. If it finds none, it removes one layer of
	// hexadecimal or base64 encoding for the next round.
	layer := data
	for range maxLayers {
		if block := fromDER(layer); block != nil {
			return Material{Blocks: []*pem.Block{block}}, nil
		}

		value := Value(layer)
		for _, text := range []string{value, strings.ReplaceAll(value, `\"`, `"`)} {
			if strings.Contains(text, `"kty"`) && json.Valid([]byte(text)) {
				return Material{JWKs: [][]byte{[]byte(text)}}, nil
			}
		}

		text := comment.ReplaceAllString(Text(layer), "") // a key in a comment was withdrawn
		jwks, text := cutJWKs(text)
		blocks, rest := cutPEM(text)
		if len(blocks) == 0 {
			blocks, rest = cutBase64(unescape(text))
		}
		onlyJWKs := len(jwks) > 0 && strings.Trim(text, ", \t\n") == ""
		if len(blocks) > 0 || onlyJWKs {
			return Material{Blocks: blocks, JWKs: jwks, Rest: rest}, checkRest(rest)
		}

		layer = decode(unescape(value))
	}

	if strings.Contains(comment.ReplaceAllString(Text(data), ""), "-----BEGIN") {
		return Material{}, errors.New("PEM: has no complete block; save the whole key as PEM or JWK")
	}
	return Material{}, nil
}

// checkRest returns an error if the text around the keys of a file has the beginning of another one.
func checkRest(rest string) error {
	const minLength = 32 // Shorter words can be names.
	beginsKey := func(word string) bool { return len(word) >= minLength && encodedLength(word) > 0 }
	if strings.Contains(rest, "-----BEGIN") || slices.ContainsFunc(base64Word.FindAllString(rest, -1), beginsKey) {
		return errors.New("contains a key that is damaged, or in another form than the others; " +
			"save each whole key as PEM or JWK")
	}
	return nil
}

var hexSeparator = regexp.MustCompile(`0x|\\x|[\s:,-]`)

// decode returns the bytes of a text in hexadecimal or base64, or nil.
func decode(text string) []byte {
	if data, err := hex.DecodeString(hexSeparator.ReplaceAllString(text, "")); err == nil {
		return data
	}
	data, _ := Base64(strings.Join(strings.Fields(strings.TrimPrefix(text, "base64:")), ""))
	return data
}

// cutJWKs returns the JSON values with keys in a text, and the remaining text. It stops at invalid
// JSON, so that it never returns a part of a damaged set.
func cutJWKs(text string) (jwks [][]byte, rest string) {
	var others strings.Builder
	for {
		start := beginsJSON.FindStringIndex(text)
		if start == nil {
			break
		}

		var value json.RawMessage
		decoder := json.NewDecoder(strings.NewReader(text[start[0]:]))
		err := decoder.Decode(&value)
		if err != nil || !bytes.Contains(value, []byte(`"kty"`)) {
			break
		}

		jwks = append(jwks, value)
		others.WriteString(text[:start[0]] + "\n")
		text = text[start[0]+int(decoder.InputOffset()):]
	}
	return jwks, others.String() + text
}

var beginsJSON = regexp.MustCompile(`(\[\s*)?\{\s*"`)

var armored = regexp.MustCompile(`(?m)^-----BEGIN .*\n([^-\n].*\n|\n)*-----END .*`)

// cutPEM returns the well-formed PEM blocks of a text, and the remaining text.
func cutPEM(text string) (blocks []*pem.Block, rest string) {
	text = strings.ReplaceAll(text, "----------BEGIN ", "-----\n-----BEGIN ") // cat joins a file without a final line break to the next
	rest = armored.ReplaceAllStringFunc(text, func(part string) string {
		block, _ := pem.Decode([]byte(part + "\n"))
		if block == nil {
			return part
		}
		blocks = append(blocks, block)
		return ""
	})
	return blocks, rest
}

var base64Word = regexp.MustCompile(`[A-Za-z0-9+/]+`)

// cutBase64 returns the keys that a text contains in base64, whatever surrounds them and
// separates their lines, and the remaining words. The first bytes of DER give its length.
func cutBase64(text string) (blocks []*pem.Block, rest string) {
	var others []string
	for words := base64Word.FindAllString(text, -1); len(words) > 0; {
		n := 0
		for missing := encodedLength(words[0]); missing > 0 && n < len(words); n++ {
			missing -= len(words[n])
		}

		der, _ := Base64(strings.Join(words[:n], ""))
		if block := fromDER(der); block != nil {
			blocks = append(blocks, block)
			words = words[n:]
		} else {
			others = append(others, words[0])
			words = words[1:]
		}
	}
	return blocks, strings.Join(others, " ")
}

// encodedLength returns the number of characters of the DER sequence that begins with a
// word in base64, or 0.
func encodedLength(word string) int {
	const sequence, oneByte, twoBytes = 0x30, 0x81, 0x82
	head, _ := Base64(word[:min(len(word), 8)])
	if len(head) < 4 || head[0] != sequence {
		return 0
	}

	// The tag is followed by the length of the content. A short length is the second byte itself, while 0x81 and 0x82
	// announce a length of one or two further bytes. size includes this header.
	size := 2 + int(head[1])
	switch head[1] {
	case oneByte:
		size = 3 + int(head[2])
	case twoBytes:
		size = 4 + int(head[2])<<8 + int(head[3])
	}
	return base64.RawStdEncoding.EncodedLen(size)
}

// fromDER returns the block for exactly one key or certificate, or nil.
func fromDER(der []byte) *pem.Block {
	if rest, err := asn1.Unmarshal(der, new(asn1.RawValue)); err != nil || len(rest) > 0 {
		return nil
	}
	if kind, _ := parseDER(der); kind != "" {
		return &pem.Block{Type: kind, Bytes: der}
	}
	return nil
}

// Key returns the public or private key of a block. The content decides and not the type,
// because people add the lines of PEM by hand.
func Key(block *pem.Block) (any, error) {
	if _, key := parseDER(block.Bytes); key != nil {
		return key, nil
	}
	return nil, errors.New("is neither a public key, a certificate nor a private key in a supported format; it may be damaged or encrypted")
}

func parseDER(der []byte) (kind string, key any) {
	if key, err := x509.ParsePKIXPublicKey(der); err == nil {
		return "PUBLIC KEY", key
	}
	if certificate, err := x509.ParseCertificate(der); err == nil {
		return "CERTIFICATE", certificate.PublicKey
	}
	if key, err := x509.ParsePKCS8PrivateKey(der); err == nil {
		return "PRIVATE KEY", key
	}
	if key, err := x509.ParsePKCS1PrivateKey(der); err == nil {
		return "RSA PRIVATE KEY", key
	}
	if key, err := x509.ParseECPrivateKey(der); err == nil {
		return "EC PRIVATE KEY", key
	}
	if key, err := x509.ParsePKCS1PublicKey(der); err == nil {
		return "RSA PUBLIC KEY", key
	}
	return "", nil
}
