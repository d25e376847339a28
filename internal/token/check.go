package token

import (
	"bytes"
	"cmp"
	_ "crypto/sha256" // package jwt looks its hashes up by name
	_ "crypto/sha512"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"github.com/skein-mesh/skein/pkg/grant"
)

// outcome is the result of a check. It is the attribute "reason" of
// skein.token.verifications, so all values are listed here.
type outcome int

const (
	accepted     outcome = iota
	unchecked            // not a JWT, an anon key, or no keys are configured: see grant.ErrUnchecked
	tooLong              // over the limit, not parsed
	malformed            // not a signed JWT, or one with critical headers
	badAlgorithm         // "none", or one that is not supported
	unknownKey           // no key has its id, or none fits its algorithm
	badSignature
	expired
	notYet       // nbf is in the future
	wrongParty   // iss or aud does not match the configuration
	badClaims    // a claim has the wrong type, or a required claim is missing
	undecided    // the key could not be fetched
	outcomeCount // number of outcomes
)

// String returns the value for the attribute of the metric.
func (o outcome) String() string {
	return [outcomeCount]string{
		"accepted", "unchecked", "too_long", "malformed", "bad_algorithm", "unknown_key", "bad_signature",
		"expired", "not_yet", "wrong_party", "bad_claims", "undecided",
	}[o]
}

// sentinel returns the error of package grant that clients receive.
func (o outcome) sentinel() error {
	switch o {
	case expired:
		return grant.ErrExpired
	case unchecked:
		return grant.ErrUnchecked
	case undecided:
		return grant.ErrUnavailable
	default:
		return grant.ErrInvalid
	}
}

// decision is an outcome with its detail, which is only for logs.
type decision struct {
	outcome outcome
	grant   *grant.Grant
	detail  error
}

func refused(o outcome, format string, args ...any) decision {
	return decision{outcome: o, detail: fmt.Errorf(format, args...)}
}

// err returns the error that [Verifier.Verify] reports.
func (v decision) err() error {
	switch {
	case v.outcome == accepted:
		return nil
	case errors.Is(v.detail, v.outcome.sentinel()):
		return v.detail
	}
	return fmt.Errorf("%w: %w", v.outcome.sentinel(), v.detail)
}

// Time limits of a check.
const (
	atOnce  = 500 * time.Microsecond // on the goroutine of the caller
	anyTime = time.Duration(math.MaxInt64)
)

// rules check tokens with the given keys. They are immutable.
type rules struct {
	parser    *jwt.Parser
	validator *jwt.Validator // of the parser
	leeway    time.Duration
	maxBytes  int
	userClaim string
}

func newRules(c Config) rules {
	options := []jwt.ParserOption{
		jwt.WithValidMethods(slices.Concat(methodsHMAC(), methodsRSA(), []string{"ES256", "ES384", "ES512"}, methodsEd25519())),
		jwt.WithLeeway(c.Leeway), jwt.WithStrictDecoding(),
	}
	if c.Issuer != "" {
		options = append(options, jwt.WithIssuer(c.Issuer))
	}
	if len(c.Audience) > 0 && !slices.Contains(c.Audience, "*") {
		options = append(options, jwt.WithAudience(c.Audience...))
	}
	if c.RequireExpiry {
		options = append(options, jwt.WithExpirationRequired())
	}

	return rules{jwt.NewParser(options...), jwt.NewValidator(options...), c.Leeway, int(c.MaxBytes), cmp.Or(c.UserClaim, grant.UserClaim)}
}

// claims contains the registered claims, and the text of all claims.
type claims struct {
	jwt.RegisteredClaims

	text []byte
}

// UnmarshalJSON implements [json.Unmarshaler]. Package jwt receives only claims with
// exactly the right names, because it would accept "Exp" for "exp".
func (c *claims) UnmarshalJSON(text []byte) error {
	c.text = bytes.Clone(text)
	known, err := grant.Claims(text)
	if err != nil {
		return err
	}

	// These claims grant nothing. One of another type counts as missing, so it rejects a
	// token only if the configuration requires it.
	_ = unmarshalIfGiven(known["iss"], &c.Issuer)
	_ = unmarshalIfGiven(known["aud"], &c.Audience)

	return errors.Join(unmarshalIfGiven(known["exp"], &c.ExpiresAt), unmarshalIfGiven(known["nbf"], &c.NotBefore))
}

func unmarshalIfGiven(value json.RawMessage, to any) error {
	if value == nil {
		return nil
	}
	return json.Unmarshal(value, to)
}

var (
	errCritical = errors.New("has critical headers, which are not supported")
	errNoKey    = errors.New("unknown key")
	errSlow     = errors.New("its check takes too long")
	errNoJWT    = errors.New("is not a JSON Web Token")
	errAnonKey  = errors.New("has the role anon and no user, like the public anon key of Supabase, so it is no login")
	errNoConfig = errors.New("none of token-secrets, token-keys and token-jwks is configured")
)

// isJWT reports whether a text begins with the header of a JSON Web Token. Tokens
// of Phoenix consist of three parts, too, but their first part is not an object.
func isJWT(text string) bool {
	encoded, _, found := strings.Cut(text, ".")
	header, err := base64.RawURLEncoding.DecodeString(encoded)
	return found && err == nil && bytes.HasPrefix(bytes.TrimSpace(header), []byte("{")) && json.Valid(header)
}

// want is what is missing for a final decision.
type want int

const (
	nothing  want = iota
	moreTime      // more time than the check may take
	moreKeys      // keys that are not known yet, with which the token may be valid
)

// check checks a token with the given keys. It does not check the signature if the
// estimated duration exceeds within.
func (r rules) check(token string, keys *keySet, within time.Duration) (decision, want) {
	switch {
	case !isJWT(token[:min(len(token), r.maxBytes)]):
		return decision{outcome: unchecked, detail: errNoJWT}, nothing
	case len(token) > r.maxBytes:
		return refused(tooLong, "has %d bytes, more than %d; raise token-max-bytes", len(token), r.maxBytes), nothing
	}

	lookup := lookup{keys: keys, within: within}
	c := &claims{}
	_, err := r.parser.ParseWithClaims(token, c, lookup.find)
	if errors.Is(err, errSlow) {
		return decision{outcome: undecided, detail: err}, moreTime
	}
	if err != nil {
		o := outcomeOf(err, lookup.keyRequested)
		noKeyFits := o == unknownKey || o == badSignature
		if noKeyFits && lookup.missing() {
			return decision{outcome: o, detail: err}, moreKeys
		}
		if o == notYet {
			err = r.explainNotYet(err, c)
		}
		if o == expired || o == notYet || o == wrongParty { // package jwt checks the signature first
			err = r.withUser(err, c)
		}
		return decision{outcome: o, detail: err}, nothing
	}

	g, err := grant.ParseWithUser(c.text, r.userClaim)
	if err != nil {
		return decision{outcome: badClaims, detail: err}, nothing
	}
	if isAnonKey(g) {
		return decision{outcome: unchecked, detail: errAnonKey}, nothing
	}
	if !g.Expires.IsZero() {
		g.Expires = g.Expires.Add(r.leeway) // otherwise, it could already have expired
	}
	g.Proof = keys.proofs[lookup.key]
	return decision{outcome: accepted, grant: g}, nothing
}

// isAnonKey reports whether signed claims are those of Supabase's anon key. A project signs that key with the secret of
// its users' tokens, and puts it into every page. So it proves as little as the newer API keys, which are no JWTs.
func isAnonKey(g *grant.Grant) bool {
	if g.User != "" {
		return false
	}

	var role string
	err := json.Unmarshal(g.Claim("role"), &role)
	return err == nil && role == "anon"
}

// explainNotYet adds the likely cause to the error of a token whose claim nbf is in the future.
func (r rules) explainNotYet(err error, c *claims) error {
	ahead := time.Until(c.NotBefore.Time).Round(time.Second)
	return fmt.Errorf("%w: nbf is %s ahead of this clock, and token_leeway allows %s; "+
		"synchronize the clocks of the issuer and of Skein, or raise token_leeway", err, ahead, r.leeway)
}

// withUser adds the user of signed claims to an error.
func (r rules) withUser(err error, c *claims) error {
	if g, invalid := grant.ParseWithUser(c.text, r.userClaim); invalid == nil {
		return grant.WithUser(err, g.User)
	}
	return err
}

// lookup finds the keys of one token.
type lookup struct {
	keys         *keySet
	within       time.Duration
	keyRequested bool
	id           string
	key          *key // with which package jwt checks the signature
}

// missing reports whether the key of the token may exist although it is not known.
func (l *lookup) missing() bool {
	unknownID := l.id != "" && !l.keys.ids[l.id]
	return l.keys.partial || unknownID
}

// find is a [jwt.Keyfunc].
func (l *lookup) find(t *jwt.Token) (any, error) {
	l.keyRequested = true
	if _, critical := t.Header["crit"]; critical {
		return nil, errCritical
	}

	l.id = keyID(t.Header["kid"])
	candidates := l.keys.candidates(t.Method.Alg(), l.id)
	var cost time.Duration
	for _, k := range candidates {
		cost += k.cost
	}
	if len(candidates) == 0 {
		return nil, fmt.Errorf("%w: id %.100q, algorithm %s", errNoKey, l.id, t.Method.Alg())
	}
	if cost > l.within {
		return nil, errSlow
	}

	// The last candidate needs no check here, because package jwt verifies the returned key.
	// That package can also try several keys, but does not report which one matched.
	signed, _, _ := strings.CutLast(t.Raw, ".")
	for i, k := range candidates {
		l.key = k
		if i == len(candidates)-1 || t.Method.Verify(signed, t.Signature, k.material) == nil {
			break
		}
	}
	return l.key.material, nil
}

// outcomeOf returns the outcome for an error of package jwt. keyRequested reports whether
// package jwt requested a key. If a token has expired and has another error, the other
// error counts.
func outcomeOf(err error, keyRequested bool) outcome {
	switch {
	case errors.Is(err, errNoKey):
		return unknownKey
	case errors.Is(err, errCritical), errors.Is(err, jwt.ErrTokenMalformed):
		return malformed
	case !keyRequested:
		return badAlgorithm
	case errors.Is(err, jwt.ErrTokenSignatureInvalid):
		return badSignature
	case errors.Is(err, jwt.ErrTokenInvalidIssuer), errors.Is(err, jwt.ErrTokenInvalidAudience):
		return wrongParty
	case errors.Is(err, jwt.ErrTokenNotValidYet):
		return notYet
	case errors.Is(err, jwt.ErrTokenExpired):
		return expired
	}
	return badClaims
}
