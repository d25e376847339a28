package session

import (
	"errors"
	"time"

	"github.com/skein-mesh/skein/pkg/channel"
	"github.com/skein-mesh/skein/pkg/grant"
	"github.com/skein-mesh/skein/services/edge/hub"
)

// pendingJoin is a join without a reply.
type pendingJoin struct {
	joinState          // belongs to the goroutine that continues the join
	old       *Channel // channel that c replaces; nil for none
	closed    bool     // this join ended old, whose phx_close follows the reply
	span      span
	buffer    joinBuffer
	deadline  *time.Timer // continues the join in place of Subscribed; nil for none
}

// join starts the join of c, which replaces old unless old is nil.
func (s *Session) join(c, old *Channel) {
	c.join.old, c.join.replaces, c.join.span = old, old != nil, s.begin(c.topic, spanJoin)
	s.list(c, old)
	s.hold(c.name())
	c.continueJoin(joinResult{})
}

// continueJoin executes the step that follows the result r. It is called by the
// goroutine that has the result.
func (c *Channel) continueJoin(r joinResult) {
	s, j := c.session, c.join
	if c.state.Load() == gone { // the socket closed, and abandon ended the join
		c.notifyEnded(LeftClosed) // the handler may have accepted it since then
		return
	}
	if c.extra != nil && (j.step <= joinVerify || c.ns.Presence.Enabled()) { // for the token, or the presence list
		who := s.who()
		r.socket, r.user, r.now = who.grant, who.user, time.Now()
	}
	switch do := j.next(&r); do.step {
	case joinWait:
		j.old.afterPendingPushes(func() { c.continueJoin(joinResult{}) })
		j.old.startReplaceTimeout()
	case joinVerify:
		s.shared.Tokens.Verify(do.token, func(g *grant.Grant, err error) {
			c.continueJoin(joinResult{verified: g, err: err})
		})
	case joinSubscribe:
		if c.extra != nil {
			c.extra.grant.Store(j.grant)
		}
		c.subscribe()
	case joinCall:
		who := c.caller()
		who.Trace = j.span.context
		s.shared.Backend.Join(c.ns, who, j.params, c.handleJoinResponse)
	case joinRead:
		j.history.read(s.shared.Histories, c.topic, func(p *hub.Page, err error) { c.continueJoin(joinResult{page: p, err: err}) })
	case joinAccept:
		if err := c.accept(do); err != nil {
			c.continueJoin(joinResult{err: err})
		}
	case joinReject:
		c.reject(do)
	case joinStart: // is never the next step
	}
}

// subscribe takes over the subscription of the old channel. Without an old channel, the
// hub calls Subscribed later.
func (c *Channel) subscribe() {
	h, j := c.session.shared.Hub, c.join
	if j.old != nil && j.old.topic == c.topic && h.Replace(c.topic, j.old, c) {
		j.old.state.Store(gone)
		j.old.leaveHandler(LeftReplaced)
		j.closed = true
		c.continueJoin(joinResult{})
	} else {
		j.closed = j.old != nil && j.old.end(LeftReplaced) // one is private, the other public
		c.limitOwnerWait()
		h.Join(c.topic, c)
	}
	if c.state.Load() == gone { // the socket closed before the hub had the channel
		h.Leave(c.topic, c, nil)
	}
}

// Subscribed implements [hub.Subscriber].
func (c *Channel) Subscribed(err error) {
	if t := c.join.deadline; t == nil || t.Stop() {
		c.continueJoin(joinResult{err: err})
	}
}

func (c *Channel) handleJoinResponse(a JoinResponse, err error) {
	if a.Assigns != nil {
		c.extra.assigns = a.Assigns
	}
	if a.User != "" {
		c.extra.user.Store(&a.User)
	}
	c.extra.admitted.Store(err == nil && !a.Refused)
	c.continueJoin(joinResult{response: a, err: err})
}

// accept replies to the join and starts the delivery of broadcasts. The edge is
// subscribed to the topic since joinSubscribe. The hub delivers no broadcast while
// accept sends the reply and the buffered broadcasts. accept fails if the client would
// miss a broadcast.
func (c *Channel) accept(do joinEffects) error {
	s, j := c.session, c.join
	if j.history.needed() {
		c.extra.position = c.startAt(&j.history)
	}
	err := channel.ErrUnavailable // returned if the mesh has lost the topic
	s.shared.Hub.BetweenDeliveries(c.topic, c, func() {
		var buffered []delivery
		if buffered, err = j.buffer.take(); err != nil {
			return
		}
		if !c.state.CompareAndSwap(joining, joined) {
			err = errClosed
			return
		}
		c.join = nil
		s.conn.Send(do.reply)
		if j.closed {
			s.conn.Send(c.version().Close(j.old.joinRef(), j.messageTopic, ""))
		}
		c.post(do.pushes)
		c.enter(do.presence)
		c.occupy(do.presence)
		if !do.expires.IsZero() {
			c.extra.expiry = time.AfterFunc(time.Until(do.expires), func() { c.expire(errDecisionExpired) })
		}
		if c.ns.CallsHandler() { // also if it was not called for the join
			c.extra.admitted.Store(true)
		}
		if j.history.needed() {
			c.catchUp()
		}
		for _, d := range buffered {
			c.forward(d)
		}
	})
	if err != nil {
		return err
	}
	s.shared.counts.add(joinedOK)
	j.span.ends(nil)
	if j.old != nil { // after the new channel was added, so that the user stays online
		j.old.notifyEnded(LeftReplaced)
	}
	if why := c.closePending.Load(); why != nil {
		c.kick(*why)
	}
	if c.expiring() != nil {
		s.watch()
	}
	s.release(c.name())
	return nil
}

// reject sends the error. If a token or a handler rejected the join, the error is
// delayed, so that clients that retry immediately cause less load.
func (c *Channel) reject(do joinEffects) {
	s, j := c.session, c.join
	why, delay := LeftLost, time.Duration(0)
	if do.refused != "" {
		why, delay = LeftCrashed, s.shared.limits.RefusalDelay
		s.shared.rejected(c.topic, c.user(), do.refused)
	}
	s.shared.Hub.Leave(c.topic, c, nil)
	_, _ = j.buffer.take() // releases the memory
	if j.old != nil && j.old.end(LeftReplaced) {
		j.closed = true
	}
	respond := func() {
		if !c.state.CompareAndSwap(joining, gone) { // the socket closed
			return
		}
		s.shared.counts.add(do.counted)
		j.span.ends(do.err)
		s.conn.Send(do.reply)
		if j.closed {
			s.conn.Send(c.version().Close(j.old.joinRef(), j.messageTopic, ""))
		}
		if j.old != nil {
			j.old.notifyEnded(LeftReplaced)
		}
		c.notifyEnded(why) // the handler may have accepted the join
		if do.refused == "" {
			c.reconnect(LeftLost)
		}
		s.release(c.name())
	}
	if delay > 0 {
		s.readPause.begin(s.conn)
		time.AfterFunc(delay, func() {
			respond()
			s.readPause.end(s.conn)
		})
	} else {
		respond()
	}
}

// errClosed is the error in the span of a join whose socket closed.
var errClosed = errors.New("socket closed")

// abandon ends a join whose socket closed. It reports whether there was one.
func (c *Channel) abandon() bool {
	if !c.state.CompareAndSwap(joining, gone) {
		return false
	}
	c.join.span.ends(errClosed)
	c.session.shared.Hub.Leave(c.topic, c, nil)
	_, _ = c.join.buffer.take()
	if old := c.join.old; old != nil && !old.end(LeftClosed) {
		old.notifyEnded(LeftClosed) // c had replaced it
	}
	c.notifyEnded(LeftClosed)
	return true
}
