package rights

import (
	"bytes"
	"time"

	"github.com/skein-mesh/skein/pkg/grant"
	"github.com/skein-mesh/skein/pkg/phx"
)

// Login has the claims that a connect handler has returned. The rules read them from a [Token], so they
// mean the same as signed claims. It is immutable, and nil is a socket without such claims.
type Login struct {
	grant grant.Grant // never expires, because the socket ends instead
	ends  time.Time
}

// NewLogin reads a JSON object, or returns nil without one. A user that is not empty becomes the claim sub.
func NewLogin(user string, claims []byte) (*Login, error) {
	if len(claims) == 0 {
		return nil, nil
	}

	g, err := grant.Parse(claims)
	if err != nil {
		return nil, err
	}
	if user != "" {
		g.User = user
		g.Claims = withUser(claims, user)
	}

	l := &Login{grant: *g, ends: g.Expires}
	l.grant.Expires = time.Time{}
	return l, nil
}

func withUser(claims []byte, user string) []byte {
	return phx.WithMember(claims, grant.UserClaim, []byte(phx.Text(user)))
}

// User returns the claim sub; empty for none.
func (l *Login) User() string {
	if l == nil {
		return ""
	}
	return l.grant.User
}

// Ends returns the time at which the handler has to decide again; zero for never.
func (l *Login) Ends() time.Time {
	if l == nil {
		return time.Time{}
	}
	return l.ends
}

// Token returns the claims of the login alone, or nil without a login.
func (l *Login) Token() *Token {
	if l == nil {
		return nil
	}
	return &Token{grant: &l.grant}
}

// isLoginWithoutTopics reports whether t has only the claims of a login, and these lack the claim topics.
func (t *Token) isLoginWithoutTopics() bool {
	return t != nil && t.signed == nil && t.Claim("topics") == nil
}

// Over returns a verified token whose claims yield to those of the login, or nil without a grant. The token
// keeps its user and its expiry, so that it is renewed and revoked like any other.
func (l *Login) Over(signed *grant.Grant) *Token {
	if l == nil || signed == nil {
		return NewToken(signed)
	}

	g, err := grant.ParseWithUser(merge(l.grant.Claims, signed.Claims), "") // The user is already known.
	if err != nil {
		return NewToken(signed.ExpiredAt(time.Unix(0, 0))) // Either set alone could allow too much.
	}
	g.User, g.Expires = signed.User, signed.Expires
	return &Token{grant: g, signed: signed}
}

// merge returns the members of the JSON object first, and those of second that have other names.
func merge(first, second []byte) []byte {
	merged, taken := []byte{'{'}, map[string]bool{}
	add := func(name, value []byte) {
		merged = append(phx.AppendText(merged, string(name)), ':')
		merged = append(append(merged, value...), ',')
	}

	for name, value := range phx.Each(first) {
		taken[string(name)] = true
		add(name, value)
	}
	for name, value := range phx.Each(second) {
		if !taken[string(name)] {
			add(name, value)
		}
	}
	return append(bytes.TrimSuffix(merged, []byte(",")), '}')
}

// Listed returns the claims for the entry of a client in a presence list. If they lack sub, the user
// takes its place, as in topics, whichever claim or handler has named the user.
func (r Rules) Listed(t *Token, user string) *Token {
	if user == "" || !r.Namespace.Presence.UsesClaims() || t.Claim(grant.UserClaim) != nil {
		return t
	}
	return &Token{grant: &grant.Grant{User: user, Claims: withUser(t.Claims(), user)}}
}
