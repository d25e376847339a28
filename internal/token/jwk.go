package token

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/MicahParks/jwkset"
)

// readJWKS reads a JWKS, a list of JWKs or one JWK. skipped contains an error for each
// unusable key of the set, and err is an error of the whole set.
func readJWKS(text []byte) (keys []*key, skipped []error, err error) {
	var set struct {
		Keys []json.RawMessage `json:"keys"`
	}
	if notList := json.Unmarshal(text, &set.Keys); notList != nil {
		if err := json.Unmarshal(text, &set); err != nil {
			return nil, nil, fmt.Errorf("JWKS: %w", err)
		}
	}
	if set.Keys == nil {
		set.Keys = []json.RawMessage{text}
	}
	if len(set.Keys) > maxKeys {
		return nil, nil, fmt.Errorf("JWKS: has %d keys, more than %d", len(set.Keys), maxKeys)
	}

	for _, member := range set.Keys {
		var j jwk
		k, err := j.read(member)
		switch {
		case err != nil:
			skipped = append(skipped, fmt.Errorf("JWK %q: %w", keyID(j.ID), err))
		case k != nil:
			keys = append(keys, k)
		}
	}

	if len(keys) == 0 {
		err = errors.New("JWKS: has no key that verifies signatures")
	}
	return keys, skipped, err
}

// jwk is a JSON Web Key. Its own fields hide those of package jwkset, which would reject a
// key for a flaw in a field that no check of a signature needs.
type jwk struct {
	jwkset.JWKMarshal

	ID         any      `json:"kid"`
	Algorithm  string   `json:"alg"`
	Operations []string `json:"key_ops"`

	X5C     any `json:"x5c"`
	X5U     any `json:"x5u"`
	X5T     any `json:"x5t"`
	X5TS256 any `json:"x5t#S256"` //nolint:tagliatelle // of RFC 7517
}

// read decodes a JWK. It returns nil for a key that is not meant to verify signatures.
func (j *jwk) read(text []byte) (*key, error) {
	if err := json.Unmarshal(text, j); err != nil {
		return nil, err
	}

	otherUse := j.USE != "" && j.USE != jwkset.UseSig
	forSignatures := slices.Contains(j.Operations, "verify") || slices.Contains(j.Operations, "sign")
	otherOperations := len(j.Operations) > 0 && !forSignatures
	if otherUse || otherOperations {
		return nil, nil
	}

	for _, number := range []*string{&j.N, &j.E, &j.X, &j.Y, &j.K} { // some providers use the other alphabet
		*number = strings.NewReplacer("+", "-", "/", "_").Replace(*number)
	}
	parsed, err := jwkset.NewJWKFromMarshal(j.JWKMarshal, jwkset.JWKReadOptions{Private: true})
	if err != nil {
		return nil, err
	}
	k, err := newKey(parsed.Key())
	if err != nil {
		return nil, err
	}

	k.id = keyID(j.ID)
	switch {
	case j.Algorithm == "":
	case !k.verifies(j.Algorithm):
		return nil, fmt.Errorf("algorithm %q does not fit a key of kind %q", j.Algorithm, j.KTY)
	case j.KTY != jwkset.KtyOKP: // its two names mean the same algorithm
		k.methods = []string{j.Algorithm}
	}
	return k, nil
}

// keyID returns the kid of a key or a token as text. Libraries write null for none, and
// some write numbers.
func keyID(value any) string {
	switch id := value.(type) {
	case string:
		return id
	case float64:
		return strconv.FormatFloat(id, 'f', -1, 64)
	}
	return ""
}
