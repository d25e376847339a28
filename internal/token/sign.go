package token

import (
	"bytes"
	"context"
	"crypto"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"log/slog"
	"strings"

	"github.com/golang-jwt/jwt/v5"
	"go.opentelemetry.io/otel/metric/noop"

	"github.com/skein-mesh/skein/internal/conf"
	"github.com/skein-mesh/skein/internal/keyfile"
	"github.com/skein-mesh/skein/pkg/grant"
)

// Signer creates tokens. It is immutable.
type Signer struct {
	key    *key
	method jwt.SigningMethod
}

// NewSigner returns a signer with the key in a key file: a private key or a secret. If
// algorithm is empty, the first one that fits the key is used.
func NewSigner(file []byte, algorithm string) (*Signer, error) {
	c, err := readEither(file)
	if err != nil {
		return nil, err
	}

	private := false
	for _, k := range c.keys {
		private = private || k.private != nil
		otherAlgorithm := algorithm != "" && !k.verifies(algorithm)
		if k.private == nil || otherAlgorithm {
			continue
		}

		name := algorithm
		if name == "" {
			name = k.methods[0]
		}
		return &Signer{k, jwt.GetSigningMethod(name)}, nil
	}

	if !private {
		return nil, errors.New("contains a public key; signing needs a private key or a secret")
	}
	return nil, fmt.Errorf("no key signs with %q: it signs with %s", algorithm, strings.Join(c.keys[0].methods, ", "))
}

// Algorithm returns the name of the signer's algorithm, such as "ES256".
func (s *Signer) Algorithm() string { return s.method.Alg() }

// Sign returns a token with the given claims. id is its key id. If id is empty, the id of
// the key is used, if there is one.
func (s *Signer) Sign(claims map[string]any, id string) (string, error) {
	t := jwt.NewWithClaims(s.method, jwt.MapClaims(claims))
	if id == "" {
		id = s.key.id
	}
	if id != "" {
		t.Header["kid"] = id
	}
	return t.SignedString(s.key.private)
}

// Generate creates a key for an algorithm such as HS256, RS256, ES256 or EdDSA. It
// returns the content of key files: a secret, or a private key in PKCS #8 and its public
// key.
func Generate(algorithm string) (private, public []byte, err error) {
	if hmac, ok := jwt.GetSigningMethod(algorithm).(*jwt.SigningMethodHMAC); ok {
		secret := make([]byte, hmac.Hash.Size()) // the recommended length
		if _, err := rand.Read(secret); err != nil {
			return nil, nil, err
		}
		return []byte(base64.RawURLEncoding.EncodeToString(secret) + "\n"), nil, nil
	}

	var key crypto.Signer
	switch algorithm {
	case "RS256", "RS384", "RS512", "PS256", "PS384", "PS512":
		key, err = rsa.GenerateKey(rand.Reader, minRSABits)
	case "ES256":
		key, err = ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	case "ES384":
		key, err = ecdsa.GenerateKey(elliptic.P384(), rand.Reader)
	case "ES512":
		key, err = ecdsa.GenerateKey(elliptic.P521(), rand.Reader)
	case "EdDSA", "Ed25519":
		_, key, err = ed25519.GenerateKey(rand.Reader)
	default:
		return nil, nil, fmt.Errorf("algorithm %q is none of HS256, RS256, PS256, ES256, their 384 and 512, and EdDSA", algorithm)
	}
	if err != nil {
		return nil, nil, err
	}
	return encode(key)
}

func encode(key crypto.Signer) (private, public []byte, err error) {
	secret, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return nil, nil, err
	}
	open, err := x509.MarshalPKIXPublicKey(key.Public())
	if err != nil {
		return nil, nil, err
	}
	return pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: secret}), pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: open}), nil
}

// Contents is the content of a token. Its signature was not checked.
type Contents struct {
	Header json.RawMessage // an object
	Claims json.RawMessage // an object
}

// Inspect decodes a token. It only checks the format.
func Inspect(token string) (Contents, error) {
	parts := strings.Split(token, ".")
	if len(parts) != 3 {
		return Contents{}, fmt.Errorf("a token has three parts with a dot between them, this has %d", len(parts))
	}

	header, err := segment("header", parts[0])
	if err != nil {
		return Contents{}, err
	}
	claims, err := segment("claims", parts[1])
	if err != nil {
		return Contents{}, err
	}
	return Contents{header, claims}, nil
}

func segment(name, text string) (json.RawMessage, error) {
	decoded, err := base64.RawURLEncoding.DecodeString(text)
	if err != nil {
		return nil, fmt.Errorf("its %s: %w", name, err)
	}

	var object map[string]json.RawMessage
	if err := json.Unmarshal(decoded, &object); err != nil {
		return nil, fmt.Errorf("its %s: %w", name, err)
	}
	if object == nil {
		return nil, fmt.Errorf("its %s: is not a JSON object", name)
	}
	return bytes.TrimSpace(decoded), nil
}

// Check reads the keys of c and checks one token, like an edge with the same
// configuration. Here, each file may contain public keys, private keys or secrets.
func Check(ctx context.Context, c Config, token string) (*grant.Grant, error) {
	v, err := New(c, slog.New(slog.DiscardHandler), noop.Meter{})
	if err != nil {
		return nil, err
	}

	var keys []*key
	for _, s := range c.sources() {
		data, err := keyfile.Read(s.path)
		if err != nil {
			return nil, err
		}
		found, err := readEither(data)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", s.path, err)
		}
		keys = append(keys, found.keys...)
	}
	if c.JWKS != "" {
		if err := v.fetch(ctx); err != nil {
			return nil, fmt.Errorf("fetch %s: %w", conf.Redact(c.JWKS), err)
		}
	}

	result, _ := newRules(c).check(token, newKeySet(append(keys, v.jwks...), false), anyTime)
	return result.grant, result.err()
}
