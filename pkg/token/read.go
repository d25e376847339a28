package token

import (
	"bytes"
	"encoding/pem"
	"errors"
	"fmt"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/skein-mesh/skein/internal/keyfile"
)

// Limits of key files and JWKS.
const (
	maxKeyBytes = 1 << 20 // of a fetched JWKS
	maxKeys     = 64      // of a file or a JWKS; a token without key id is checked with each key
)

// readKeys reads a key file in any format: keys, certificates or a secret. Every key must
// be usable.
func readKeys(data []byte) ([]*key, error) {
	found, err := keyfile.Find(data)
	text := strings.TrimSpace(keyfile.Text(data))
	switch {
	case err != nil:
		return nil, err
	case text == "":
		return nil, errors.New("is empty")
	case found.Blocks != nil:
		return readBlocks(found.Blocks)
	case found.JWK != nil:
		text = string(found.JWK)
	case text[0] != '{' || !printable([]byte(text)):
		return readSecret(data)
	}
	keys, skipped, err := readJWKS([]byte(text))
	if err := errors.Join(append(skipped, err)...); err != nil {
		return nil, err
	}
	return keys, nil
}

// readSecret reads a secret. Backends differ in the bytes that they sign with: the value
// in the file or the whole file, as text or decoded from base64. Therefore all of these
// are keys; they are equally hard to guess. The first key is the one for signing.
func readSecret(data []byte) ([]*key, error) {
	if printable(data) {
		data = bytes.TrimSpace(data)
	}
	forms := [][]byte{data}
	if value := []byte(keyfile.Value(data)); printable(value) && !bytes.Equal(value, data) {
		forms = [][]byte{value, data}
	}
	// Laravel marks its keys with the prefix.
	if decoded, _ := keyfile.Base64(strings.TrimPrefix(string(forms[0]), "base64:")); len(decoded) >= minSecretBytes {
		forms = append(forms, decoded)
	}
	var keys []*key
	for _, secret := range forms {
		k, err := newKey(bytes.Clone(secret))
		if err != nil {
			return nil, err
		}
		keys = append(keys, k)
	}
	return keys, nil
}

func printable(text []byte) bool {
	return utf8.Valid(text) && !bytes.ContainsFunc(text, func(r rune) bool { return !unicode.IsGraphic(r) && !unicode.IsSpace(r) })
}

func readBlocks(blocks []*pem.Block) ([]*key, error) {
	if len(blocks) > maxKeys {
		return nil, fmt.Errorf("has more than %d keys", maxKeys)
	}
	var keys []*key
	for _, block := range blocks {
		if block.Type == "EC PARAMETERS" { // openssl puts them before the key, which repeats them
			continue
		}
		material, err := keyfile.Key(block)
		if err != nil {
			return nil, fmt.Errorf("PEM block %q: %w", block.Type, err)
		}
		k, err := newKey(material)
		if err != nil {
			return nil, fmt.Errorf("PEM block %q: %w", block.Type, err)
		}
		keys = append(keys, k)
	}
	if len(keys) == 0 {
		return nil, errors.New("PEM: has parameters, but no key")
	}
	return keys, nil
}
