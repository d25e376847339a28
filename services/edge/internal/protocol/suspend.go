package protocol

import "slices"

// Suspend reports that the edge may have missed a [Kick] of this client. The client then receives nothing more, and
// none of its messages is handled. Its socket stays open, so that the edge can close its sockets one after the other.
//
// It applies to each client that has a user, and to the guests that its fields select.
type Suspend struct {
	Admitted bool // guests in a topic that is not open to everybody
	Guests   bool // all guests
}

func (e Suspend) apply(s *step) {
	if s.banned || !e.concerns(s) {
		return
	}

	s.do(Banned{})
	s.banned = true
	s.moving = s.moving || !s.closed // nearly all of these clients return, so presence keeps them for a while

	s.eachChannel(func(c *Channel) {
		s.dropQueue(c, unreplied)
		if j := c.pendingJoin(); j != nil {
			s.do(Banned{Channel: c, Live: j.stage == opening})
			j.disconnect(s)
			return
		}
		s.do(Banned{Channel: c, Live: c.phase.receives()})
		c.end(s, LeftClosed)
	})
}

func (e Suspend) concerns(s *step) bool {
	if users, _ := s.Reach(nil, nil); len(users) > 0 || e.Guests {
		return true
	}

	isProtected := func(c *Channel) bool { return c.ns != nil && !c.rules(s).Open() }
	return e.Admitted && slices.ContainsFunc(s.channels, isProtected)
}

// ChecksLogin reports whether the client is one of Skein's, which asks its backend after a disconnect whether the user
// is still logged in.
func (c *Client) ChecksLogin() bool { return c.who().expected != nil }
