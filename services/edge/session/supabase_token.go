package session

import (
	"bytes"
	"errors"
	"fmt"
	"hash/crc32"
	"strings"

	"github.com/skein-mesh/skein/pkg/grant"
	"github.com/skein-mesh/skein/pkg/phx"
)

// isAPIKey reports whether token is the key of a Supabase project. Clients send it in place
// of an access token while no user is signed in.
func isAPIKey(token string) bool { return strings.HasPrefix(token, "sb_") }

// checksum recognizes a repeated token. It need not be secure: a client that wants to keep
// its old token can simply send no new one.
func checksum(token string) uint32 { return crc32.ChecksumIEEE([]byte(token)) }

// refreshAccessToken handles the token that a Supabase client sends to each of its channels
// when a user signs in or out, and before a token expires. These clients ignore the reply,
// so a token without the right ends the channel.
func (c *Channel) refreshAccessToken(m phx.Message) {
	r, token := c.rules(), tokenOf(m.Payload, true)
	sum := checksum(token)
	repeated := c.extra.realtime.token == sum
	c.extra.realtime.token = sum
	apply := func(g *grant.Grant, err error) {
		if !repeated && r.usesClaims() {
			c.setAccessToken(g, err)
		}
		if token != "" {
			c.send(c.version().OK(c.ref, m.Ref, m.Topic))
		}
	}
	switch {
	case token == "" && !r.private && !r.open(): // Supabase ignores it, too
	case token == "" || repeated || !r.usesClaims():
		apply(nil, nil)
	case c.session.shared.Tokens == nil:
		apply(nil, grant.ErrUnchecked)
	default:
		c.verify(token, apply)
	}
}

// setAccessToken applies the result of verifying a token. Both are nil after a sign-out.
func (c *Channel) setAccessToken(g *grant.Grant, err error) {
	s := c.session
	if r := c.rules(); err == nil || r.open() || r.handlerChecks(err) {
		err = c.replaceGrant(g)
	}
	switch {
	case err == nil:
		s.shared.counts.add(refreshed)
		s.watch()
	case errors.Is(err, errUserChanged), errors.Is(err, errDecisionExpired), reason(err) == grant.ErrUnavailable.Error():
		c.expire(ruleError(reason(err))) // the next join may succeed
	default:
		c.Push("system", fmt.Appendf(nil, `{"extension":"system","status":"error","message":%s,"channel":%s}`,
			phx.Text(reason(err)), phx.Text(strings.TrimPrefix(c.name(), "realtime:"))))
		if c.end(LeftExpired, c.version().Close(c.joinRef(), phx.Text(c.name()), "")) {
			s.shared.counts.add(expired)
		}
	}
}

// sameRights reports whether two verified tokens differ only in their times and ids.
func sameRights(a, b *grant.Grant) bool {
	if a == nil || b == nil {
		return false
	}
	x, y := a.Claims, b.Claims
	for _, claim := range []string{"exp", "iat", "nbf", "jti"} {
		x, y = phx.WithMember(x, claim, nil), phx.WithMember(y, claim, nil)
	}
	return bytes.Equal(x, y)
}
