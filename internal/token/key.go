package token

import (
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/rsa"
	"fmt"
	"slices"
	"time"

	"github.com/golang-jwt/jwt/v5"
)

// Minimum strength of keys, as in RFC 7518.
const (
	minSecretBytes = 32
	minRSABits     = 2048
)

// key verifies signatures of some algorithms. It is immutable.
type key struct {
	id       string   // kid; empty if the key has none
	methods  []string // names of its algorithms
	material any      // for package jwt: a public key, or []byte
	private  any      // key for signing; nil if it is not known
	cost     time.Duration
}

// Estimated duration of a check on a slow processor, for each type of key; see
// BenchmarkCheck.
const (
	costSecret = 10 * time.Microsecond
	costUsual  = 100 * time.Microsecond
	costP384   = time.Millisecond
	costP521   = 3 * time.Millisecond
)

func costOf(material any) time.Duration {
	if _, ok := material.([]byte); ok {
		return costSecret
	}
	if k, ok := material.(*ecdsa.PublicKey); ok {
		switch k.Curve {
		case elliptic.P384():
			return costP384
		case elliptic.P521():
			return costP521
		}
	}
	return costUsual
}

// secret returns the bytes of a secret, or nil for other keys.
func (k *key) secret() []byte {
	secret, _ := k.material.([]byte)
	return secret
}

func (k *key) verifies(method string) bool { return slices.Contains(k.methods, method) }

// The algorithms of each type of key. No algorithm belongs to two types, so that a token
// cannot cause a key to be used as another type.
func methodsHMAC() []string    { return []string{"HS256", "HS384", "HS512"} }
func methodsRSA() []string     { return []string{"RS256", "RS384", "RS512", "PS256", "PS384", "PS512"} }
func methodsEd25519() []string { return []string{"EdDSA", "Ed25519"} }

// namedEd25519 is EdDSA under its newer name, which package jwt does not know.
type namedEd25519 struct{ *jwt.SigningMethodEd25519 }

// Alg implements [jwt.SigningMethod].
func (namedEd25519) Alg() string { return "Ed25519" }

func init() { //nolint:gochecknoinits // package jwt finds algorithms only in its registry
	method := namedEd25519{jwt.SigningMethodEdDSA}
	jwt.RegisterSigningMethod(method.Alg(), func() jwt.SigningMethod { return method })
}

// methodsOf returns the algorithms of a public key or a secret.
func methodsOf(material any) ([]string, error) {
	switch m := material.(type) {
	case []byte:
		if len(m) < minSecretBytes {
			return nil, fmt.Errorf("a secret of %d bytes is too weak: at least %d are needed", len(m), minSecretBytes)
		}
		return methodsHMAC(), nil
	case *rsa.PublicKey:
		if bits := m.N.BitLen(); bits < minRSABits {
			return nil, fmt.Errorf("an RSA key of %d bits is too weak: at least %d are needed", bits, minRSABits)
		}
		return methodsRSA(), nil
	case *ecdsa.PublicKey:
		switch m.Curve {
		case elliptic.P256():
			return []string{"ES256"}, nil
		case elliptic.P384():
			return []string{"ES384"}, nil
		case elliptic.P521():
			return []string{"ES512"}, nil
		}
		return nil, fmt.Errorf("curve %s is not supported: P-256, P-384 and P-521 are", m.Curve.Params().Name)
	case ed25519.PublicKey:
		return methodsEd25519(), nil
	}
	return nil, fmt.Errorf("a key of type %T is not supported: secrets, RSA, ECDSA and Ed25519 are", material)
}

// newKey creates a key from a public key, a private key or a secret.
func newKey(material any) (*key, error) {
	k := &key{material: material}
	switch m := material.(type) {
	case []byte:
		k.private = m
	case *rsa.PrivateKey:
		k.material, k.private = &m.PublicKey, m
	case *ecdsa.PrivateKey:
		k.material, k.private = &m.PublicKey, m
	case ed25519.PrivateKey:
		public, _ := m.Public().(ed25519.PublicKey)
		k.material, k.private = public, m
	}

	var err error
	k.methods, err = methodsOf(k.material)
	if err != nil {
		return nil, err
	}
	k.cost = costOf(k.material)
	return k, nil
}

// asymmetricPrivate reports whether k contains a private key. Processes that only verify
// tokens should not have one.
func (k *key) asymmetricPrivate() bool {
	_, secret := k.material.([]byte)
	return k.private != nil && !secret
}

// keySet contains all keys that are known at one time. It is immutable.
type keySet struct {
	keys    []*key
	ids     map[string]bool
	partial bool // some keys were never read

	// Set by [keySet.under].
	policy       *policy
	proofs       map[*key]*proof
	fingerprints map[fingerprint]bool
}

func newKeySet(keys []*key, partial bool) *keySet {
	s := &keySet{keys: keys, ids: map[string]bool{}, partial: partial}
	for _, k := range keys {
		if k.id != "" {
			s.ids[k.id] = true
		}
	}
	return s
}

// candidates returns the keys that may have signed a token with this algorithm and key
// id. These are the keys with this id or, if there are none, the keys without an id. A
// token without an id may be signed with any key.
func (s *keySet) candidates(method, id string) []*key {
	var found []*key
	for _, k := range s.keys {
		fallback := k.id == "" && !s.ids[id]
		fits := k.id == id || id == "" || fallback
		if fits && k.verifies(method) {
			found = append(found, k)
		}
	}
	return found
}
