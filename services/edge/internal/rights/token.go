package rights

import (
	"bytes"
	"encoding/json"
	"slices"
	"time"

	"github.com/skein-mesh/skein/pkg/grant"
	"github.com/skein-mesh/skein/pkg/phx"
)

// Token has the claims of a verified token, of a [Login], or of both. It reads each claim once, however many
// channels depend on it, so it is not safe for concurrent use. nil is a client without claims.
type Token struct {
	grant   *grant.Grant
	signed  *grant.Grant // grant without the login; nil if the client has sent no token
	read    *readClaims  // nil until a rule needs a claim
	revoked *time.Time   // when the edge stopped accepting the token; nil while it does
}

type readClaims struct {
	claims   []claim
	compared *comparison // nil until the token replaces another one
}

type claim struct {
	path   string
	value  []byte   // JSON text; nil if the token lacks the claim
	values []string // sorted texts of the value or of its items; nil until a topic is matched
}

// NewToken returns the token of a grant, or nil without one.
func NewToken(g *grant.Grant) *Token {
	if g == nil {
		return nil
	}
	return &Token{grant: g, signed: g}
}

// User returns the user of the token; empty for none.
func (t *Token) User() string {
	if t == nil {
		return ""
	}
	return t.grant.User
}

// Claims returns all claims as JSON text; nil for none.
func (t *Token) Claims() []byte {
	if t == nil {
		return nil
	}
	return t.grant.Claims
}

// Expires returns the end of the token, which is its expiry or its revocation; zero for never.
func (t *Token) Expires() time.Time {
	switch {
	case t == nil:
		return time.Time{}
	case t.revoked != nil && !t.grant.Expired(*t.revoked):
		return *t.revoked
	}
	return t.grant.Expires
}

// Expired reports whether the token has ended at the given time.
func (t *Token) Expired(now time.Time) bool {
	end := t.Expires()
	return !end.IsZero() && !now.Before(end)
}

// Review records whether the edge still accepts the key and the claims of the token. It also does so
// for an expired token, because an open channel can outlive that. Restoring the key undoes a revocation.
func (t *Token) Review(revoked bool, now time.Time) {
	switch {
	case t == nil:
	case !revoked:
		t.revoked = nil
	case t.revoked == nil:
		t.revoked = new(now)
	}
}

// Grant returns the result of the verification; nil without a signed token.
func (t *Token) Grant() *grant.Grant {
	if t == nil {
		return nil
	}
	return t.signed
}

// Revoked returns the time at which [Token.Review] found the token revoked; zero if it is not.
func (t *Token) Revoked() time.Time {
	if t == nil || t.revoked == nil {
		return time.Time{}
	}
	return *t.revoked
}

// Equal reports whether two tokens have the same claims.
func (t *Token) Equal(other *Token) bool { return bytes.Equal(t.Claims(), other.Claims()) }

// Claim returns a claim as JSON text; nil if it is missing.
func (t *Token) Claim(path string) []byte {
	if t == nil {
		return nil
	}
	return t.claim(path).value
}

func (t *Token) cache() *readClaims {
	if t.read == nil {
		t.read = new(readClaims)
	}
	return t.read
}

func (t *Token) claim(path string) *claim {
	read := t.cache()
	i := slices.IndexFunc(read.claims, func(c claim) bool { return c.path == path })
	if i < 0 {
		i = len(read.claims)
		read.claims = append(read.claims, claim{path: path, value: t.grant.Claim(path)})
	}
	return &read.claims[i]
}

// has reports whether a claim is value, or a list with it.
func (t *Token) has(path, value string) bool {
	if t == nil {
		return false
	}

	c := t.claim(path)
	if c.values == nil {
		var items []json.RawMessage
		if err := json.Unmarshal(c.value, &items); err != nil { // not a list
			items = []json.RawMessage{c.value}
		}
		c.values = make([]string, len(items))
		for i, item := range items {
			c.values[i] = ID(item)
		}
		slices.Sort(c.values)
	}

	_, found := slices.BinarySearch(c.values, value)
	return found
}

// ID returns the text of a JSON string or number, and otherwise "".
func ID(value []byte) string {
	if len(value) > 0 && beginsNumber(value[0]) {
		return string(value)
	}

	text, _ := phx.Term(value).Text()
	return text
}

func beginsNumber(c byte) bool {
	digit := c >= '0' && c <= '9'
	return digit || c == '-'
}
