package session

import (
	"bytes"
	"cmp"
	"fmt"
	"time"

	"github.com/skein-mesh/skein/pkg/grant"
	"github.com/skein-mesh/skein/pkg/phx"
)

// Events with which a client replaces its token, and the event that requests a new
// token. They are not broadcast.
const (
	eventToken        = "skein:token"         // {"token": "..."}
	eventAccessToken  = "access_token"        // {"access_token": "..."}, of Supabase's realtime-js
	eventTokenExpired = "skein:token_expired" //nolint:gosec // {"grace_ms": N}
)

// tokenOf returns the token in the params of a join; empty if there is none.
func tokenOf(params []byte, supabase bool) string {
	values := phx.Members(params, "token", "access_token")
	token := cmp.Or(textOf(values[0]), textOf(values[1]))
	if supabase && isAPIKey(token) {
		return ""
	}
	return token
}

// textOf returns value as a string; empty if it is not a JSON string.
func textOf(value []byte) string {
	s, _ := phx.Term(value).Text()
	return s
}

// refresh replaces the token of the channel, and of all channels that were joined with
// the same token. If the topic does not use tokens, the new token is dropped. Tokens
// are never broadcast.
func (s *Session) refresh(c *Channel, event string, m phx.Message) {
	if c.format.Supabase && event == eventAccessToken {
		c.refreshAccessToken(m)
		return
	}
	reply := func(err error) {
		if err == nil {
			c.send(c.version().OK(c.ref, m.Ref, m.Topic))
			return
		}
		s.shared.counts.add(notRefreshed)
		c.send(c.version().Refusal(c.ref, m.Ref, m.Topic, reason(err)))
	}
	if s.shared.Tokens == nil || !c.rules().usesClaims() {
		reply(nil)
		return
	}
	member := "token"
	if event == eventAccessToken {
		member = "access_token"
	}
	token := textOf(phx.Members(m.Payload, member)[0])
	if m.Binary || token == "" {
		reply(grant.ErrMissing)
		return
	}
	c.verify(token, func(g *grant.Grant, err error) {
		if err == nil {
			err = s.adopt(c, g)
		}
		reply(err)
	})
}

// verify passes the grant of a new token to then.
func (c *Channel) verify(token string, then func(*grant.Grant, error)) {
	s := c.session
	s.unanswered.Add(1)
	c.inTurn(func(done func()) {
		s.shared.Tokens.Verify(token, func(g *grant.Grant, err error) {
			if err == nil && g.Expired(time.Now()) {
				g, err = nil, grant.ErrExpired
			}
			then(g, err)
			s.answered(0)
			done()
		})
	})
	s.throttle()
}

// inTurn runs do after the earlier pushes to the channel's handler. The channel does
// not end before do calls done.
func (c *Channel) inTurn(do func(done func())) {
	if c.handlerDecides() {
		c.extra.mailbox.add(func() { do(c.extra.mailbox.done) })
		return
	}
	c.retain()
	do(c.release)
}

// adopt replaces the token of c by g, also in the socket and in other channels that have
// this token. Channels that g does not allow end. A channel whose join is in progress
// keeps its grant until that expires.
func (s *Session) adopt(c *Channel, g *grant.Grant) error {
	socket := s.who()
	replaced := cmp.Or(c.extra.grant.Load(), socket.grant)
	if user := userOf(replaced); user != "" && user != g.User {
		return errUserChanged
	}
	isReplaced := func(other *grant.Grant) bool {
		return bytes.Equal(claimsOf(cmp.Or(other, socket.grant)), claimsOf(replaced))
	}
	s.shared.counts.add(refreshed)
	if isReplaced(socket.grant) {
		before := s.user(nil)
		s.setGrant(g)
		s.userChanged(s, before, s.user(nil))
	}
	for _, other := range s.snapshot() {
		if other.extra == nil || other.state.Load() != joined || !isReplaced(other.extra.grant.Load()) {
			continue
		}
		if err := other.replaceGrant(g); err != nil {
			other.expire(err)
		}
	}
	s.watch()
	return nil
}

// replaceGrant sets the grant of c, or returns the reason why the channel must end.
func (c *Channel) replaceGrant(g *grant.Grant) error {
	err := c.rules().mayStay(c.session.who().user, c.extra.grant.Load(), g)
	if err == nil {
		before := c.user()
		c.extra.grant.Store(g)
		c.session.userChanged(c, before, c.user())
	}
	return err
}

// expire ends a channel because its token or its handler does not allow it any more. The
// client joins again, with another token if it has one.
func (c *Channel) expire(why error) {
	if c.fail(LeftExpired, c.errorFrame(why.Error())) {
		c.session.shared.counts.add(expired)
	}
}

// expiring returns the grant that limits the lifetime of the channel; nil for none.
func (c *Channel) expiring() *grant.Grant {
	if c.extra == nil || c.rules().open() || c.state.Load() != joined {
		return nil
	}
	if g := c.extra.grant.Load(); g != nil && !g.Expires.IsZero() {
		return g
	}
	return nil
}

// watch sets the timer for the next call of [Session.expire].
func (s *Session) watch() {
	s.mu.Lock()
	defer s.mu.Unlock()
	var next time.Time
	for _, c := range s.channels {
		g := c.expiring()
		if g == nil {
			continue
		}
		at := g.Expires
		if c.extra.warned == g {
			at = at.Add(s.shared.limits.Grace)
		}
		if next.IsZero() || at.Before(next) {
			next = at
		}
	}
	s.stopTimer()
	if next.IsZero() {
		return
	}
	s.known().timer = time.AfterFunc(time.Until(next), s.expire)
}

// stopTimer stops the timer, if there is one. The lock is held.
func (s *Session) stopTimer() {
	if s.identity != nil && s.identity.timer != nil {
		s.identity.timer.Stop()
		s.identity.timer = nil
	}
}

// expire warns clients whose grant has expired, and ends the channels that did not get
// a new grant in time.
func (s *Session) expire() {
	now := time.Now()
	s.mu.Lock()
	var warn, end []*Channel
	for _, c := range s.channels {
		g := c.expiring()
		switch {
		case g == nil || !g.Expired(now):
		case c.extra.warned != g:
			c.extra.warned = g
			warn = append(warn, c)
		case !now.Before(g.Expires.Add(s.shared.limits.Grace)):
			end = append(end, c)
		}
	}
	s.mu.Unlock()
	for _, c := range warn {
		c.Push(eventTokenExpired, graceOf(s.shared.limits.Grace))
	}
	for _, c := range end {
		c.expire(grant.ErrExpired)
	}
	s.watch()
}

// graceOf returns the payload with the remaining time for sending a new token.
func graceOf(d time.Duration) []byte {
	return fmt.Appendf(nil, `{"grace_ms":%d}`, d.Milliseconds())
}
