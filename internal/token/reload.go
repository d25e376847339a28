package token

import (
	"context"
	"crypto/sha256"
	"crypto/x509"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"github.com/skein-mesh/skein/internal/conf"
	"github.com/skein-mesh/skein/pkg/grant"
)

// policy is a configuration with its rules. It is immutable.
type policy struct {
	Config

	rules rules
}

func newPolicy(c Config) *policy { return &policy{c, newRules(c)} }

// fingerprint identifies the material of a key, whatever its file, format and id.
type fingerprint [sha256.Size]byte

func (k *key) fingerprint() fingerprint {
	if secret := k.secret(); secret != nil {
		return sha256.Sum256(secret)
	}
	der, _ := x509.MarshalPKIXPublicKey(k.material) // never fails for the types of newKey
	return sha256.Sum256(der)
}

// proof is the [grant.Grant.Proof] of all tokens that one key has verified under one policy.
type proof struct {
	key    fingerprint
	policy *policy
}

// under returns s with the policy for its tokens.
func (s *keySet) under(p *policy) *keySet {
	s.policy = p
	s.proofs = map[*key]*proof{}
	s.fingerprints = map[fingerprint]bool{}
	for _, k := range s.keys {
		s.proofs[k] = &proof{k.fingerprint(), p}
		s.fingerprints[s.proofs[k].key] = true
	}
	return s
}

// differs reports whether s may judge tokens differently than an earlier set. An added key also counts,
// because it can undo a revocation.
func (s *keySet) differs(earlier *keySet) bool {
	return s.policy != earlier.policy || !maps.Equal(s.fingerprints, earlier.fingerprints)
}

// Revocations receives a value after a change for which [Verifier.Revoked] may have other results.
func (v *Verifier) Revocations() <-chan struct{} { return v.revocations }

// Revoked reports whether the token of a grant from Verify would be rejected now for another reason
// than its age: its key was removed, or its claims do not meet new rules. g may be nil.
func (v *Verifier) Revoked(g *grant.Grant) bool {
	if g == nil {
		return false
	}

	keys := v.keys.Load()
	switch p, known := g.Proof.(*proof); {
	case !known:
		return false
	case !keys.fingerprints[p.key]:
		return true
	case p.policy == keys.policy:
		return false
	}
	return !keys.policy.rules.accepts(g)
}

// accepts reports whether the claims of a grant meet the rules, and name the same user.
func (r rules) accepts(g *grant.Grant) bool {
	c := &claims{}
	if err := c.UnmarshalJSON(g.Claims); err != nil {
		return false
	}

	// The age of the token does not count here, but a rule may require that it expires at all.
	c.NotBefore = nil
	if c.ExpiresAt != nil {
		c.ExpiresAt = jwt.NewNumericDate(time.Now().Add(time.Hour))
	}

	now, err := grant.ParseWithUser(g.Claims, r.userClaim)
	return r.validator.Validate(c) == nil && err == nil && now.User == g.User
}

// Prepare reads the keys of another configuration, which must be valid. If all can be used, it
// returns a function that puts the configuration into effect. Until then, nothing changes.
func (v *Verifier) Prepare(ctx context.Context, c Config) (use func(), _ error) {
	next := v.keys.Load().policy
	otherJWKS := c.JWKS != next.JWKS
	if !reflect.DeepEqual(c, next.Config) {
		next = newPolicy(c)
	}

	files, err := v.readAll(c.sources())
	if err != nil {
		return nil, err
	}

	var jwks []*key
	if otherJWKS && c.JWKS != "" {
		jwks, err = v.download(ctx, c.JWKS)
		if err != nil {
			return nil, fmt.Errorf("token-jwks: %s: %w", conf.Redact(c.JWKS), err)
		}
	}

	return func() {
		defer v.watcher.Forget()
		v.reading.Lock()
		defer v.reading.Unlock()

		v.files = files
		if otherJWKS {
			v.jwks = jwks
			v.counts.fetched.Store(0)
		}
		if jwks != nil {
			v.counts.fetched.Store(time.Now().UnixNano())
		}

		v.listProblems()
		v.publishUnder(next)
	}, nil
}

// readAll reads key files, and returns all errors. It changes nothing.
func (v *Verifier) readAll(sources []source) (map[source]*file, error) {
	v.reading.Lock()
	defer v.reading.Unlock()

	files := map[source]*file{}
	var errs []error
	for _, s := range sources {
		var err error
		files[s], err = s.read(v.files[s])
		if err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", s.option, err))
		}
	}
	return files, errors.Join(errs...)
}
