package token

import (
	"errors"
	"fmt"
	"regexp"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/skein-mesh/skein/internal/keyfile"
)

// otherBytes ends each error about a file of secrets.
const otherBytes = `Give any other bytes to token_keys as the JWK {"kty": "oct", "k": "BYTES_IN_BASE64URL"}`

var (
	commentLine = regexp.MustCompile(`^(#|// |; )`)
	endComment  = regexp.MustCompile(`\s+(#|// ).*`)

	// loneSecret matches a file that is one word with symbols. One of 50 keys of Django begins with #, whereas a
	// key of skein keys that somebody has commented out has no symbol, and must not become valid again.
	loneSecret = regexp.MustCompile(`^#\S*[^\w\s#+/=-]\S*$`)
)

// otherThings has the beginnings which show that a line is no secret.
var otherThings = []struct { //nolint:gochecknoglobals // a constant table
	beginning *regexp.Regexp
	cause     string
}{
	{regexp.MustCompile(`^(\$\{|\{\{|\$\()`), "begins like a placeholder that was not filled in; write the secret itself"},
	{regexp.MustCompile(`^<`), "begins with <, like a web page or a placeholder; write the secret itself"},
	{regexp.MustCompile(`^\{`), "begins with {, like JSON; list a file with a JWK in token_keys"},
	{regexp.MustCompile(`^-----BEGIN`), "begins a PEM block; list a file with a public key in token_keys"},
	{regexp.MustCompile("^[\"'`“”„‘’]"), "begins with a quote; remove the quotes"},
	{
		// The padding of base64 has no value after it, and Django's keys, which can contain =, have no capitals.
		regexp.MustCompile(`^(export +)?([A-Z][A-Z0-9_]*|[\w.]*(?i:secret|key)\w*) *= *[^=\s]|^[A-Z0-9]+_[A-Z0-9_]+=$`),
		"begins with NAME=, like a variable; keep only the value",
	},
}

// line is a line of a key file that is neither empty nor a comment.
type line struct {
	number int
	text   string
}

func linesOf(text string) []line {
	var lines []line
	for i, l := range strings.Split(text, "\n") {
		l = keyfile.Trim(l)
		if l != "" && !commentLine.MatchString(l) {
			lines = append(lines, line{i + 1, l})
		}
	}
	return lines
}

func joinLines(lines []line) string {
	texts := make([]string, len(lines))
	for i, l := range lines {
		texts[i] = l.text
	}
	return strings.Join(texts, "\n")
}

// readSecrets reads a file of token-secrets, in which each line is a shared secret.
func readSecrets(data []byte) (content, error) {
	// A key in base64 or in a list of JWKs has none of the usual beginnings, and would let everybody sign.
	if found, _ := keyfile.Find(data); found.Found() {
		return content{}, errors.New("contains a key as PEM, DER or JWK instead of a secret; list the file in token_keys")
	}

	lines, err := secretLines(keyfile.Text(data))
	if err != nil {
		return content{}, fmt.Errorf("%w. %s", err, otherBytes)
	}

	var c content
	for _, l := range lines {
		secret, err := secretOf(l.text)
		if err != nil {
			return content{}, fmt.Errorf("line %d %w. %s", l.number, err, otherBytes)
		}
		c.secrets = append(c.secrets, secret)
		c.addSecret(secret)
		c.addSecret(l.text) // What looks like a comment can be a part of a passphrase.
	}

	c.addSecret(joinLines(lines)) // openssl breaks a long secret into lines.
	return c, nil
}

// secretLines returns the lines of a file that must be secrets.
func secretLines(text string) ([]line, error) {
	lines, whole := linesOf(text), keyfile.Trim(text)
	isBinary := func(r rune) bool { return unicode.IsControl(r) && !unicode.IsSpace(r) }
	switch {
	case whole == "":
		return nil, errors.New("is empty; write one secret in each line")
	case !utf8.ValidString(text) || strings.ContainsFunc(text, isBinary):
		return nil, errors.New("is not text; save it as UTF-8")
	case loneSecret.MatchString(whole):
		return []line{{1, whole}}, nil
	case len(lines) == 0:
		return nil, errors.New("has only comments; write one secret in each line, without # before it")
	case len(lines) > maxKeys:
		return nil, fmt.Errorf("has more than %d secrets; remove the old ones", maxKeys)
	}

	// Otherwise a rotation, which appends a line, would turn such a key into a comment.
	for i, l := range strings.Split(text, "\n") {
		l = keyfile.Trim(l)
		if len(l) >= minSecretBytes && loneSecret.MatchString(l) {
			return nil, fmt.Errorf("line %d begins with #, but could be a secret; "+
				"give a secret a file of its own, and put a space after the # of a comment", i+1)
		}
	}
	return lines, nil
}

// secretOf returns the secret in a line. Its error contains no part of the line.
func secretOf(text string) (string, error) {
	if bare := endComment.ReplaceAllString(text, ""); len(bare) >= minSecretBytes {
		text = bare
	}

	for _, other := range otherThings {
		if other.beginning.MatchString(text) {
			return "", errors.New(other.cause)
		}
	}
	if len(text) < minSecretBytes {
		return "", fmt.Errorf("has %d bytes, but a secret needs at least %d in one line; create one with skein keys token",
			len(text), minSecretBytes)
	}
	return text, nil
}

// addSecret adds the keys of a secret. Backends sign with its text, or with the bytes that it encodes in base64. Both
// are equally hard to guess, so both are keys.
func (c *content) addSecret(text string) {
	decoded, _ := keyfile.Base64(strings.TrimPrefix(text, "base64:")) // Laravel marks its keys with the prefix.
	for _, secret := range [][]byte{[]byte(text), decoded} {
		k, tooShort := newKey(secret)
		if tooShort == nil && !c.has(k) {
			c.keys = append(c.keys, k)
		}
	}
}
