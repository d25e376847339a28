package protocol

import (
	"cmp"
	"errors"
	"slices"
	"time"

	"github.com/skein-mesh/skein/internal/namespace"
	"github.com/skein-mesh/skein/pkg/channel"
	"github.com/skein-mesh/skein/pkg/grant"
	"github.com/skein-mesh/skein/pkg/phx"
	"github.com/skein-mesh/skein/pkg/wsframe"
	"github.com/skein-mesh/skein/services/edge/internal/rights"
)

// errJoinCrashed has the reason that Phoenix sends if join/3 raises an exception.
const errJoinCrashed crashError = "join crashed"

// accept ends a join that has passed all stages, unless something has happened in the meantime.
func (j *join) accept(s *step) {
	c := j.channel
	if c.extra != nil {
		c.extra.expires = j.response.Expires
	}
	if err := cmp.Or(j.revoked, c.access().checkExpiry(s, c.rules(s))); err != nil {
		j.refuse(s, JoinUnauthorized, err)
		return
	}

	live := GoLive{CatchUp: CatchUp{Channel: c}}
	if j.Resume.needed() && !s.closed {
		live = j.startReplay(s)
	}

	var err error
	live.Frames, err = j.encode(s, live.Start)
	switch {
	case errors.As(err, new(rights.Error)):
		j.refuse(s, JoinRefused, err)
	case errors.Is(err, errNoObject): // the router saw a valid response, so only this log has the cause
		j.reject(s, errNoObject.Error(), rejection{j.refusal(errJoinCrashed), errJoinCrashed, JoinRefused})
	case err != nil:
		j.refuse(s, JoinRefused, errJoinCrashed)
	case j.kicked != nil:
		j.replyKicked(s)
	case j.lost:
		j.fail(s, channel.ErrUnavailable)
	case s.closed:
		j.admit(s, detached)
	case j.pushOnly:
		c.flags |= pushOnly
		s.send(live.Frames...)
		j.admit(s, joined)
	default:
		j.stage = opening
		j.live = live
		j.span.Facts.Start = live.Start
		s.do(&j.live)
	}
}

// encode returns the reply and the frames that follow it, and sets the entry for the presence list.
func (j *join) encode(s *step, start channel.Position) ([]wsframe.Frame, error) {
	c := j.channel
	reply, replyErr := j.encodeReply(s, j.response.Reply.Payload, start)
	pushes, pushesErr := c.encodeEvents(s, j.response.Pushes)
	err := errors.Join(
		replyErr, pushesErr, rights.ValidatePresence(j.response.Presence), rights.CheckPresenceKey(j.Options.Key),
	)

	j.entry = j.response.Presence
	p := &c.ns.Presence
	edgeBuildsEntry := p.Enabled() && p.Key != namespace.KeyHandler
	if err == nil && edgeBuildsEntry {
		listed := c.rules(s).Listed(c.trusted(s))
		j.entry, err = rights.PresenceOf(p, j.params.json(), listed, s.Now)
	}

	frames := append(j.withOldClose(reply), pushes...)
	// A client that checks its user must learn the channel's user before it receives any data.
	if user := s.userOf(c); s.who().expected != nil && user != s.User() {
		frames = slices.Insert(frames, 0, c.Notice(rights.EventUser, userPayload(user)))
	}
	return frames, err
}

// encodeReply adds the cursor start to the response of a client that resumes, unless it is zero.
func (j *join) encodeReply(s *step, response Payload, start channel.Position) (wsframe.Frame, error) {
	c := j.channel
	_, err := response.checked()
	if err == nil {
		response, err = s.dialect(c.ns).JoinReply(response)
	}
	switch {
	case err != nil:
	case j.Resume.resumes() && start.Epoch != 0:
		response, err = j.withCursor(s, response, start)
	case j.Refetches:
		response = s.withRefetchDelay(response)
	}

	switch {
	case err != nil:
		return wsframe.Frame{}, err
	case response.Data == nil && !response.Binary:
		return c.version.OK(c.joinRef(), j.ref, j.topic), nil
	}
	return c.encodeReply(c.joinRef(), j.ref, j.topic, Reply{Payload: response})
}

// withOldClose returns the reply, followed by the phx_close of the replaced channel, if any. Phoenix has this order.
func (j *join) withOldClose(reply wsframe.Frame) []wsframe.Frame {
	if j.replaced == nil || j.followsWarning {
		return []wsframe.Frame{reply}
	}
	return []wsframe.Frame{reply, j.channel.version.Close(j.replaced.joinRef(), j.topic, "")}
}

// replyKicked accepts the join without any data, because a client would repeat a rejected one.
func (j *join) replyKicked(s *step) {
	reply, _ := j.encodeReply(s, Payload{}, channel.Position{}) // never fails without a response
	s.do(Unsubscribe{j.channel})
	s.send(j.withOldClose(reply)...)
	j.admit(s, joined)
}

// apply ends the stage opening. After an error, the reply has not been sent, so the join can still be rejected.
func (e Opened) apply(s *step) {
	c, j := e.Channel, e.Channel.pendingJoin()
	switch {
	case s.gone() && j.abandoned(s) && e.Err != nil:
		j.nextStage(s)
	case s.gone():
		j.admit(s, detached)
	case e.Err == nil:
		j.reportResume(s)
		j.admit(s, joined)
		e.continueReplay(s)
	case j.kicked != nil:
		j.replyKicked(s)
	default:
		j.fail(s, e.Err)
	}

	s.advance(c)
}

// admit ends a successful join, and applies what has happened while the reply was sent.
func (j *join) admit(s *step, p phase) {
	c := j.channel
	c.phase = p
	if c.extra != nil { // the handler receives the end, also if it was not called for the join
		c.extra.owesLeave = c.ns.CallsHandler()
	}
	if s.gone() {
		c.extra.setEnd(LeftClosed)
	}
	if p == joined && j.kicked == nil && j.revoked == nil {
		c.list(s, j.entry)
		j.keepTracked(s)
	}

	s.do(JoinedOK)
	s.do(JoinWorked{c})
	j.reportNeededClaims(s, true)
	j.finish(s, JoinedOK, nil)

	switch {
	case s.banned:
		c.end(s, LeftKicked)
	case j.kicked != nil:
		c.kick(s, j.kicked.Reason)
	case j.revoked != nil:
		c.expire(s, j.revoked)
	case j.lost:
		c.lose(s)
	case j.missed:
		c.noteGap(s)
	}

	c.checkRights(s)
	c.checkCursor(s)
}

// finish removes the join from its channel.
func (j *join) finish(s *step, code ResultCode, err error) {
	j.releaseParams(s)
	j.channel.work = nil
	if rest := j.work; len(rest.queue) > 0 { // copied, to release the memory of the join
		j.channel.work = &work{queue: rest.queue}
	}

	s.endSpan(&j.span, j.channel, code, err)
	if j.listed != nil {
		j.listed.unlist(s, LeftReplaced)
	}
}

// rejection is the error reply to a join.
type rejection struct {
	frame wsframe.Frame
	err   error
	code  ResultCode
}

// refuse rejects the join because a token or a handler does not allow it.
func (j *join) refuse(s *step, code ResultCode, err error) {
	j.reject(s, Reason(err), rejection{j.refusal(err), err, code})
}

// refuseForHandler passes the handler's own error reply on to the client.
func (j *join) refuseForHandler(s *step) {
	reply := Reply{Status: phx.StatusError, Payload: j.response.Reply.Payload}
	f, err := j.channel.encodeReply(j.channel.joinRef(), j.ref, j.topic, reply)
	if err != nil {
		j.refuse(s, JoinRefused, errJoinCrashed)
		return
	}
	j.reject(s, "refused by the handler", rejection{f, rejectionIn(reply.Payload), JoinRefused})
}

// reject logs the reason, and replies after the delay. The client's other messages wait, too.
func (j *join) reject(s *step, logged string, r rejection) {
	delay := s.Limits.RefusalDelay
	if delay > 0 {
		s.pauseFor(delay)
	}
	j.rejectAfter(s, logged, r, delay)
}

// rejectAfter logs the reason, and sends the rejection after the delay. Only the messages for this topic wait for it.
func (j *join) rejectAfter(s *step, logged string, r rejection, delay time.Duration) {
	j.releaseParams(s)

	detail := Reason(r.err)
	if detail == logged {
		detail = ""
	}
	s.do(Rejected{j.channel.topic, cmp.Or(s.userOf(j.channel), grant.UserOf(j.tokenErr)), logged, detail})

	j.prepareRejection(s, r)
	j.stage = delaying
	j.deadline = time.Time{}
	j.page = nil

	if delay > 0 {
		j.deadline = s.wakeAfter(delay)
	} else {
		j.sendRejection(s)
	}
}

// fail rejects the join because the edge cannot serve it now.
func (j *join) fail(s *step, err error) {
	s.do(JoinUnserved{j.channel.Name(), s.userOf(j.channel), Reason(err)})
	j.prepareRejection(s, rejection{j.refusal(err), err, JoinFailed})
	j.sendRejection(s)
}

// prepareRejection stores the rejection, and ends the subscription unless the channel may stand in for a warned one.
func (j *join) prepareRejection(s *step, r rejection) {
	j.rejection = &r
	j.keeps = j.mayStandIn(s, r)
	if !j.keeps {
		s.do(Unsubscribe{j.channel})
	}
}

func (j *join) refusal(err error) wsframe.Frame {
	return refusalOf(j.channel.version, j.channel.joinRef(), j.ref, j.topic, err)
}

// sendRejection sends the rejection, and ends the channel. The handler may have accepted the join.
func (j *join) sendRejection(s *step) {
	if j.keeps && j.kicked != nil && !s.gone() {
		j.replyKicked(s)
		return
	}

	r := j.rejection
	c := j.channel
	frames := j.withOldClose(r.frame)
	s.do(r.code)
	s.sendResult(frames[0], r.err)
	s.send(frames[1:]...)

	if j.keeps {
		continues := j.standIn(s)
		if continues {
			return
		}
		s.do(Unsubscribe{c})
	}

	if j.listed.watchesList() || c.NeedsListTwice() {
		s.noteDeparture(c.topic)
	}
	j.finish(s, r.code, r.err)
	switch r.code {
	case JoinFailed:
		c.end(s, LeftLost)
		c.reconnect(s, LeftLost)
	case JoinUnauthorized:
		c.end(s, LeftExpired)
	default:
		c.end(s, LeftCrashed)
	}

	// The kick also covers the joins that wait in the queue.
	if j.kicked != nil {
		c.kick(s, j.kicked.Reason)
	}
}
