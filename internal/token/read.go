package token

import (
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"regexp"
	"slices"

	"github.com/skein-mesh/skein/internal/keyfile"
)

// Limits of key files and JWKS.
const (
	maxKeyBytes = 1 << 20 // of a fetched JWKS
	maxKeys     = 64      // of a file or a JWKS; a token without key id is checked with each key
)

// content is the result of reading a key file.
type content struct {
	keys    []*key
	secrets []string // the lines of a file of secrets; each can give several keys
}

func (c *content) has(wanted *key) bool {
	return slices.ContainsFunc(c.keys, func(k *key) bool { return k.fingerprint() == wanted.fingerprint() })
}

// errNoMaterial cannot say which of its causes applies, because a raw public key looks exactly like a secret.
var errNoMaterial = errors.New("has no key as PEM or JWK. " +
	"If it is a shared secret, rename the option to token_secrets (--token-secrets, SKEIN_TOKEN_SECRETS). " +
	"If it is a public key, save it as PEM or JWK, because as a secret it would let anybody sign tokens")

var (
	openSSH   = regexp.MustCompile(`^(sk-)?(ssh|ecdsa)-\S+ AAAA`)
	brokenJWK = regexp.MustCompile(`\bkty\b`)
	// oneWord matches a line that can be a secret, but neither a ruler nor a field of a certificate.
	oneWord = regexp.MustCompile(`^[^\s:]*[[:alnum:]][^\s:]*$`)
)

// readKeys reads a file of token-keys: keys, certificates and JWKs. Every key must be usable. Only a JWK can give a
// secret, because it states that it is one.
func readKeys(data []byte) (content, error) {
	found, err := keyfile.Find(data)
	text := keyfile.Trim(keyfile.Text(data))
	switch {
	case err != nil:
		return content{}, err
	case found.Found():
	case text == "":
		return content{}, errors.New("is empty")
	case openSSH.MatchString(text):
		return content{}, errors.New("contains an OpenSSH key; convert it to PEM with: ssh-keygen -e -m PKCS8 -f FILE")
	case text[0] == '{' && json.Valid([]byte(text)):
		found.JWKs = [][]byte{[]byte(text)} // The error says what is wrong with it.
	case brokenJWK.MatchString(joinLines(linesOf(text))):
		found.Rest = text
	default:
		return content{}, errNoMaterial
	}
	return readMaterial(found)
}

// readEither reads a file for a command, whose flag --key takes both kinds. A server must not use it.
func readEither(data []byte) (content, error) {
	c, err := readKeys(data)
	if errors.Is(err, errNoMaterial) {
		return readSecrets(data)
	}
	return c, err
}

// readMaterial reads public or private keys. A file can mix their formats, because a rotation appends
// a new key to whatever the file has.
func readMaterial(found keyfile.Material) (content, error) {
	if brokenJWK.MatchString(found.Rest) {
		return content{}, errors.New("contains a JWK that is not valid JSON")
	}
	isSecret := func(l line) bool { return len(l.text) >= minSecretBytes && oneWord.MatchString(l.text) }
	if slices.ContainsFunc(linesOf(found.Rest), isSecret) {
		return content{}, errors.New("has a line beside its keys that is no key; " +
			"move a shared secret to a file in token_secrets, and begin a comment with #")
	}

	var c content
	if found.Blocks != nil {
		var err error
		c.keys, err = readBlocks(found.Blocks)
		if err != nil {
			return content{}, err
		}
	}

	for _, text := range found.JWKs {
		keys, skipped, err := readJWKS(text)
		if err := errors.Join(append(skipped, err)...); err != nil {
			return content{}, err
		}
		c.keys = append(c.keys, keys...)
	}

	if len(c.keys) > maxKeys {
		return content{}, fmt.Errorf("has more than %d keys", maxKeys)
	}
	return c, nil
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
