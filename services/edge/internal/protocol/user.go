package protocol

import (
	"cmp"

	"github.com/skein-mesh/skein/pkg/phx"
	"github.com/skein-mesh/skein/services/edge/internal/rights"
)

// SocketUser returns the user of a new connection; empty for none.
func (h Hello) SocketUser() string { return cmp.Or(h.User, rights.NewToken(h.Grant).User()) }

// User returns the user of the socket; empty if it is unknown.
func (c *Client) User() string { return c.userOf(nil) }

// userOf returns the user of a channel, or of the socket for nil; empty if it is unknown. Handlers
// precede tokens, and the channel precedes its socket.
func (c *Client) userOf(ch *Channel) string {
	who := c.who()
	if ch == nil || ch.extra == nil {
		return cmp.Or(who.user, who.token.User())
	}
	return cmp.Or(ch.extra.user, who.user, ch.extra.token.User(), who.token.User())
}

// trustedUser returns the user of a channel with extra for handlers and other clients. It is empty if
// only a token that is no longer trusted names the user.
func (c *Channel) trustedUser(s *step) string {
	who := s.who()
	switch named := cmp.Or(c.extra.user, who.user); {
	case named != "":
		return named
	case c.token().User() != "":
		return c.trustedToken(s).User()
	case who.token.Expired(s.Now.Add(-s.Limits.Grace)):
		return ""
	}
	return who.token.User()
}

// lostUser reports whether a push would look like that of a guest, although the channel's token names a
// user or the client expects one. The push has to wait for a new token.
func (c *Channel) lostUser(s *step) bool {
	if c.trustedUser(s) != "" {
		return false
	}
	return c.token().User() != "" || s.who().expected.Check("") != nil
}

// checkToken returns the reason if a token belongs to a user that the client does not expect. A connect
// handler may have given the user of the socket's token another name.
func (s *step) checkToken(t *rights.Token) error {
	if t.User() == "" || t.User() == s.who().token.User() {
		return nil
	}
	return s.who().expected.Check(t.User())
}

// checkUser returns the reason if the client does not expect the user of the channel. Rules without
// claims have no way to learn a user that the socket lacks, and no use for one.
func (c *Channel) checkUser(s *step) error {
	if !c.rules(s).UsesClaims() {
		return nil
	}
	return s.who().expected.Check(s.userOf(c))
}

// identify reports that the user of a channel, or of the socket for nil, may differ from an earlier one.
func (s *step) identify(c *Channel, before string) {
	user := s.userOf(c)
	if user == before {
		return
	}

	s.do(Identify{c, user})
	switch {
	case s.who().expected == nil:
	case c == nil:
		Greet{}.apply(s)
	case c.phase == joined:
		s.send(c.Notice(rights.EventUser, userPayload(user)))
	}
}

// Greet tells the client the user of its socket. It is the first event of a client with [Hello.Expected].
type Greet struct{}

func (Greet) apply(s *step) {
	p := phx.Push{
		JoinRef: phx.Null, Topic: phx.Text(TopicPhoenix), Event: rights.EventUser, Payload: userPayload(s.User()),
	}
	if e := s.who().expected; e != nil && e.CheckLogin {
		p.Payload = phx.WithMember(p.Payload, "check_login", []byte("true"))
	}

	f, _ := s.version.Push(p) // never fails for text
	s.send(f)
}

func userPayload(user string) []byte { return phx.WithMember(nil, "user", []byte(phx.Text(user))) }
