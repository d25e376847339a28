package protocol

import (
	"slices"
	"strings"

	"github.com/skein-mesh/skein/internal/namespace"
	"github.com/skein-mesh/skein/pkg/channel"
	"github.com/skein-mesh/skein/pkg/phx"
	"github.com/skein-mesh/skein/pkg/wsframe"
	"github.com/skein-mesh/skein/services/edge/internal/rights"
)

// A channel ends in one of these ways. "Queue" is what happens to the messages of the client that wait
// for the channel, and "Leave" is the reason that its handler receives.
//
//	method   cause                              client receives        queue    Leave
//	leave    phx_leave                          reply, phx_close       refused  LeftByClient
//	replace  another join of the topic          phx_close              passed   LeftReplaced
//	close    the handler stops the channel      phx_close              refused  LeftStopped
//	kick     a backend closes the channel       phx_close              emptied  LeftKicked
//	crash    an invalid push, a failed handler  phx_error              refused  LeftCrashed
//	expire   a token, decision or rule ends     phx_error              refused  LeftExpired
//	token.go a Supabase token lacks the right   system, phx_close      refused  LeftExpired
//	lose     broadcasts may be missing          phx_error              handled  LeftLost
//	Closed   the socket has closed              nothing                handled  LeftClosed
//	ban      a backend, or the socket's token   close frame with 1001  dropped  LeftKicked
//	Suspend  the edge may have missed a kick    nothing                dropped  LeftClosed
//
// The methods build on each other. detach stops the deliveries, and is all that lose and Closed need. end calls
// detach, and also stops the handling of messages. leave and close call end with a phx_close, and so does
// [renewal.replaceInChannel] in token.go. fail calls end and sends a phx_error. kick uses close; crash and expire
// use fail.
//
// Clients join again after phx_error, but not after phx_close. The queue can have these fates:
//
//   - handled: only deliveries stop ([Channel.detach]), and the channel ends when its queue is empty. On an open
//     socket, the pushes still get their replies.
//   - refused: pushes get "unmatched topic", or no reply if they waited for a handler ([Channel.end]).
//     A join in the queue starts a new channel.
//   - passed: the new channel takes the queue over.
//   - emptied: like refused, but the joins in the queue are closed too.
//   - dropped: no message gets a reply.
//
// A join that fails has an error reply instead of an ending; see join_reply.go. A channel without a cursor continues
// after the phx_error for a gap; see warning.go.

// eventClosed has the reason of the phx_close that follows it.
const eventClosed = "skein:closed"

// reasonCrash is the reason that Phoenix sends if the process of a channel dies.
const reasonCrash = "channel_crash"

// detach ends the deliveries and the presence of a joined channel, after the last frames.
func (c *Channel) detach(s *step, why LeaveReason, last ...wsframe.Frame) {
	if !c.phase.receives() {
		return
	}

	mayHaveJoinedAgain := c.phase.awaitsJoin() || why == LeftByClient || why == LeftReplaced
	if mayHaveJoinedAgain && c.watchesList() {
		s.noteDeparture(c.topic)
	}

	if c.phase == standingIn { // it has no right to the handling of its messages
		c.phase = ended
	} else {
		c.phase = detached
	}
	s.changeReach()
	c.extra.setEnd(why)

	// Deliveries stop first, so that no broadcast follows phx_close or phx_error.
	s.do(Unsubscribe{c})
	s.send(last...)
	c.unlist(s, why)
}

// end is detach for a channel whose waiting messages are refused. It reports whether the channel
// had not ended before.
func (c *Channel) end(s *step, why LeaveReason, last ...wsframe.Frame) bool {
	if c.phase == ended {
		return false
	}

	c.detach(s, why, last...)
	if c.phase == detached && c.ns.Push == namespace.PushHandler {
		c.discardUntilJoin(s)
	}

	c.phase = ended
	c.extra.setEnd(why)
	c.leaveHandler(s)
	return true
}

// reportEnding tells operators why a channel is about to stop receiving.
func (c *Channel) reportEnding(s *step, why LeaveReason, reason string) {
	if user := s.userOf(c); user != "" && c.phase.receives() {
		s.do(Ended{c, why, user, reason})
	}
}

// discardUntilJoin removes the messages that wait for the handler. As in Phoenix, the end of the channel is their only
// reply. A join and the messages behind it stay, because they belong to the next channel.
func (c *Channel) discardUntilJoin(s *step) {
	for len(c.waiting()) > 0 && !isJoin(c.waiting()[0]) {
		s.do(unreplied)
		m := s.dequeue(c)
		if isPush(m) {
			s.sendResult(wsframe.Frame{}, errUnmatched)
		}
	}
}

// setEnd keeps the reason for the handler. It also drops the replay, because the client receives nothing more. e may
// be nil.
func (e *extra) setEnd(why LeaveReason) {
	if e != nil {
		e.leaveReason = why
		e.replay = nil
	}
}

// unlist reports the end of a channel to presence.
func (c *Channel) unlist(s *step, why LeaveReason) {
	if c.work != nil && c.work.listed != nil {
		c.work.listed.unlist(s, why)
	}
	if c.flags&occupying != 0 {
		c.flags &^= occupying
		s.do(Vacate{Channel: c, Returns: why == LeftLost || s.moving})
	}
	if c.watchesList() {
		c.flags &^= watching
		s.do(Unwatch{Channel: c, Returns: why == LeftClosed && s.moving})
	}
}

// leaveHandler reports the end of a channel to its handler: once, and after the call in flight.
func (c *Channel) leaveHandler(s *step) {
	if c.access().owesLeave && !c.work.busy() {
		c.extra.owesLeave = false
		s.do(Leave{c, c.ns, c.caller(s), c.extra.leaveReason})
	}
}

// leave handles phx_leave.
func (c *Channel) leave(s *step, m phx.Message) {
	// end sends its frames only to a joined channel, but the client of a detached one needs a reply too.
	if c.phase == detached {
		s.send(s.version.OK(m.JoinRef, m.Ref, m.Topic))
	}

	c.reportEnding(s, LeftByClient, "")
	c.end(s, LeftByClient, c.version.OK(c.ref, m.Ref, m.Topic), c.version.Close(c.joinRef(), m.Topic, ""))
}

// close ends the channel without a rejoin, and reports whether it had not ended before. The reason may be empty.
func (c *Channel) close(s *step, why LeaveReason, reason string) bool {
	c.reportEnding(s, why, reason)

	if reason == "" || !s.CloseReasonEvent {
		return c.end(s, why, c.closeFrame(reason))
	}
	event := c.Notice(eventClosed, phx.WithMember(nil, "reason", []byte(phx.Text(reason))))
	return c.end(s, why, event, c.closeFrame(""))
}

// fail ends the channel so that the client joins again.
func (c *Channel) fail(s *step, why LeaveReason, code ResultCode, err error, reason string) {
	c.reportEnding(s, why, reason)
	live := c.phase.receives()
	endedNow := c.end(s, why)
	if !endedNow {
		return
	}

	s.do(code)
	// A channel that was detached on an open socket has had its phx_error already. If the client is gone,
	// sendResult drops the frame and only reports err.
	if live || s.gone() {
		s.sendResult(c.errorFrame(reason), err)
		c.reconnect(s, why)
	}
}

// crash ends the channel as Phoenix does when its process dies.
func (c *Channel) crash(s *step) {
	c.fail(s, LeftCrashed, crashed, crashError(reasonCrash), reasonCrash)
}

// crashError is [channel.ErrCrashed] with the reason that Phoenix has for it.
type crashError string

func (e crashError) Error() string { return string(e) }

func (e crashError) Unwrap() []error { return []error{rights.Error(e), channel.ErrCrashed} }

// expire ends a channel because its token or its handler does not allow it any more. The
// client joins again, with another token if it has one.
func (c *Channel) expire(s *step, why error) { c.fail(s, LeftExpired, expired, why, Reason(why)) }

// lose detaches a channel that has missed broadcasts. The client joins again, and receives them
// or learns that they are lost.
func (c *Channel) lose(s *step, last ...wsframe.Frame) {
	if !c.phase.receives() {
		return
	}

	if c.phase == joined { // a second error would only restart the client's timer
		c.reportEnding(s, LeftLost, channel.ErrUnavailable.Error())
		s.do(channelLost)
		last = append(last, c.errorFrame(channel.ErrUnavailable.Error()))
	}
	c.detach(s, LeftLost, last...)
	c.reconnect(s, LeftLost)
}

// reconnect closes the socket after the error of a channel, for clients that join again only
// after a reconnect.
func (c *Channel) reconnect(s *step, why LeaveReason) {
	if s.gone() {
		return
	}

	clientNeedsReconnect := why == LeftLost && c.options().Reconnects
	if s.CloseOnError || clientNeedsReconnect {
		s.do(Close{wsframe.CodeRestart, channel.ErrUnavailable.Error()})
	}
}

func (e TopicLost) apply(s *step) {
	if j := e.Channel.pendingJoin(); j != nil {
		j.lost = true
		return
	}

	e.Channel.lose(s)
	s.advance(e.Channel)
}

func (e Move) apply(s *step) {
	if !s.closed {
		s.moving = !e.Undo
		s.advanceAll()
	}
}

// apply only detaches the channels, so that a push is not lost if its client closes the socket right after it.
func (Closed) apply(s *step) {
	if s.closed {
		return
	}

	s.closed = true
	s.waitUntil = 0
	s.do(Vacate{Returns: s.moving})

	s.eachChannel(func(c *Channel) {
		if j := c.pendingJoin(); j != nil {
			j.disconnect(s)
		}
		c.detach(s, LeftClosed)
	})

	// A slow handler must not keep the memory of a closed socket for ever.
	if s.Backlog() > 0 {
		s.waitUntil = s.wakeAfter(FinishTime).Sub(s.Start)
	}
}

func (k Kick) apply(s *step) {
	if k.closesSocket(s) {
		s.ban(k.Reason)
		return
	}

	s.eachChannel(func(c *Channel) {
		switch j := c.pendingJoin(); {
		case j != nil:
			j.kick(s, k)
		case k.matches(s, c):
			// Kicked is only a result code. Banned lets the session stop the deliveries at once.
			s.do(Kicked)
			s.do(Banned{Channel: c, Live: c.phase.receives()})
			c.kick(s, k.Reason)
		}
	})
}

// closesSocket reports whether the kick concerns the whole socket. One channel of its user is enough for that.
func (k Kick) closesSocket(s *step) bool {
	if k.Topic != "" {
		return false
	}
	if k.User == "" || k.User == s.User() {
		return true
	}
	return slices.ContainsFunc(s.channels, func(c *Channel) bool { return k.matches(s, c) })
}

// matches reports whether the kick concerns a channel, or the messages that wait in its queue.
func (k Kick) matches(s *step, c *Channel) bool {
	nothingToEnd := c.phase == ended && len(c.waiting()) == 0
	if nothingToEnd || !k.Covers(c) {
		return false
	}
	return k.User == "" || k.User == s.userOf(c) || c.pendingJoin().concernsWarned(s, k)
}

// Covers reports whether the topic of the kick includes the channel, whoever its user is.
func (k Kick) Covers(c *Channel) bool {
	if k.Topic == "" || k.Topic == c.topic || k.Topic == c.Name() {
		return true
	}

	prefix, isPrefix := strings.CutSuffix(k.Topic, "*")
	return isPrefix && strings.HasPrefix(c.topic, prefix)
}

// kick ends the channel for a backend. The joins in its queue are older than the kick, so they
// end, too.
func (c *Channel) kick(s *step, reason string) {
	c.close(s, LeftKicked, reason)

	for len(c.waiting()) > 0 {
		m := s.dequeue(c)
		switch eventOf(m.Message) {
		case channel.EventJoin:
			s.send(s.version.OK(m.JoinRef, m.Ref, m.Topic), s.version.Close(m.JoinRef, m.Topic, reason))
		case channel.EventLeave:
			s.send(s.version.OK(m.JoinRef, m.Ref, m.Topic))
		default:
			s.refuseUnmatched(m, unmatchedTopic)
		}
	}
}

// ban closes the socket for a backend, or because its token has ended. No further message of the client is handled.
func (s *step) ban(reason string) {
	s.do(Kicked)
	s.do(Banned{})
	s.do(Close{wsframe.CodeGoingAway, reason})
	s.banned = true
	s.moving = false
	s.changeReach()

	s.eachChannel(func(c *Channel) {
		s.dropQueue(c, unreplied)
		if j := c.pendingJoin(); j != nil {
			j.disconnect(s)
		} else {
			c.end(s, LeftKicked)
		}
	})
}
