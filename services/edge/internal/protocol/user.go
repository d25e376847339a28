package protocol

import (
	"cmp"

	"github.com/skein-mesh/skein/pkg/phx"
	"github.com/skein-mesh/skein/pkg/wsframe"
	"github.com/skein-mesh/skein/services/edge/internal/rights"
)

// SocketUser returns the user of a new connection; empty for none.
func (h Hello) SocketUser() string { return cmp.Or(h.User, rights.NewToken(h.Grant).User()) }

// User returns the user of the socket; empty if it is unknown.
func (c *Client) User() string { return c.userOf(nil) }

// userOf returns the user of a channel, or of the socket for nil; empty if it is unknown.
func (c *Client) userOf(ch *Channel) string { return ch.access().userOn(c.who()) }

// trusted returns the token and the user that handlers and other clients may see.
func (c *Channel) trusted(s *step) (token *rights.Token, user string) {
	return c.access().trusted(s.who(), c.rules(s), s.Now.Add(-s.Limits.Grace))
}

// lostUser reports whether the push would look like that of a guest, although the channel's token names a
// user or the client expects one. Pushes that need the user are then refused until a new token arrives.
func (p *Push) lostUser(s *step) bool {
	if _, user := p.channel.trusted(s); user != "" {
		return false
	}

	// The empty user stands for a guest, so Check fails only if the client expects to be a particular user.
	return p.channel.access().token.User() != "" || s.who().expected.Check("") != nil
}

// checkToken returns the reason if a token belongs to a user that the client does not expect. The user of the socket's
// token always passes, because the client may expect it under another name, which a connect handler has given it.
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

// identify tells the executor if the user of a channel, or of the socket for nil, is no longer before. A client with
// [Hello.Expected] is told too.
func (s *step) identify(c *Channel, before string) {
	user := s.userOf(c)
	if user == before {
		return
	}

	s.do(Identify{c, user})
	for _, other := range s.channels {
		if c == nil || other == c {
			other.recheckKey(s)
		}
	}

	switch {
	case s.who().expected == nil:
	case c == nil:
		Greet{}.apply(s)
	case c.phase.receives():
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

// MoveNotice returns the frame that announces a paced move. wanted is false for a stock client of a socket, which has
// not asked for the edge's events.
func (c *Client) MoveNotice(reason string) (notice wsframe.Frame, wanted bool) {
	payload := phx.WithMember(nil, "reason", []byte(phx.Text(reason)))
	p := phx.Push{JoinRef: phx.Null, Topic: phx.Text(TopicPhoenix), Event: rights.EventMove, Payload: payload}

	notice, _ = c.version.Push(p) // never fails for text
	return notice, c.who().expected != nil || c.version == phx.Stream
}

func userPayload(user string) []byte { return phx.WithMember(nil, "user", []byte(phx.Text(user))) }
