package protocol

import (
	"bytes"
	"errors"
	"slices"

	"github.com/skein-mesh/skein/internal/limits"
	"github.com/skein-mesh/skein/internal/pushkey"
	"github.com/skein-mesh/skein/pkg/channel"
	"github.com/skein-mesh/skein/pkg/phx"
	"github.com/skein-mesh/skein/pkg/wsframe"
	"github.com/skein-mesh/skein/services/edge/internal/rights"
)

// A push that a handler decides about takes four steps:
//
//  1. [Push.callHandler] asks a router to call the handler. The channel's later messages wait from here on.
//  2. [PushReplied] brings the result. A failure is answered at once, unless the push waits for a slow call.
//  3. [Push.respond] executes the response: it changes the channel, and sends the response's pushes to the client.
//  4. [Push.conclude] sends the reply. Then [Push.endCall] lets the channel go on.

// call is the state of a push that a handler decides about. It blocks the queue of its channel during all four steps,
// so a channel has at most one.
type call struct {
	span Span
	// change is the change of presence that the client has asked for. It applies if the handler replies ok.
	change presenceChange
	// retry repeats the call.
	retry Effect

	// reply is the encoded reply, or zero if the client gets none. rejection is the error in it, or nil for ok.
	reply     wsframe.Frame
	rejection error
}

// callHandler begins the call, and charges the push's size to its socket until the call ends.
func (p *Push) callHandler(s *step, b channel.Broadcast, a attempt, change presenceChange) {
	p.call = &call{change: change}
	p.size = int32(len(b.Payload) + len(b.Event) + len(p.ref) + len(p.topic)) //nolint:gosec // of one frame
	p.channel.ensureWork().push = p
	s.pending++
	s.pendingBytes += p.size

	caller := p.channel.caller(s)
	caller.Key, caller.ScopedKey = a.key, p.scopedKey(s, b, a.key)

	s.do(pushed)
	p.call.span.Facts = Facts{Event: b.Event, Key: a.key}
	s.beginSpan(p.Span(), a)

	p.call.retry = CallPush{p, p.channel.ns, caller, b.Event, termText(p.ref), Payload{bytes.Clone(b.Payload), b.Binary}}
	s.do(p.call.retry)
}

// keepsWaiting reports whether the edge asks the router again for a push that waits for a slow call of its channel or
// its key. The push gives way to a client that waits for its next join or its move, and with a key also to a leave.
func (p *Push) keepsWaiting(s *step, err error) bool {
	if !errors.Is(err, pushkey.ErrPending) || p.channel.phase == ended {
		return false
	}

	goesFirst := func(m message) bool { return isJoin(m) || p.keyed && !isPush(m) }
	return s.closed || !s.moving && !slices.ContainsFunc(p.channel.waiting(), goesFirst)
}

const errTooLarge = rights.Error("message is too large for the handler")

// apply handles the result of the call.
func (e PushReplied) apply(s *step) {
	p := e.Push
	switch {
	case p.keepsWaiting(s, e.Err):
		s.do(p.call.retry)
		p.renewEarly(s)
	case errors.Is(e.Err, limits.ErrHandler): // the handler has not run, so the channel can go on
		p.refuse(s, PushFailed, errTooLarge)
		p.endCall(s, PushFailed, errors.Join(errTooLarge, limits.ErrHandler))
	case errors.Is(e.Err, channel.ErrCrashed):
		p.handlerCrashed(s, e.Err)
	case e.Err != nil:
		p.refuse(s, PushFailed, e.Err)
		p.endCall(s, PushFailed, e.Err)
	default:
		p.respond(s, e.Response)
	}
	s.advance(p.channel)
}

// handlerCrashed closes the channel, as Phoenix does when its process crashes.
func (p *Push) handlerCrashed(s *step, err error) {
	c := p.channel
	if p.keyed { // otherwise the client would repeat the push without end
		p.reply(s, c.version.Refusal(c.replyRef(), p.ref, p.topic, reasonCrash), crashError(reasonCrash))
	}
	c.crash(s)
	p.endCall(s, crashed, err)
}

// respond executes the response of a handler. If a part of it is invalid, nothing is executed,
// and the channel crashes.
func (p *Push) respond(s *step, r PushResponse) {
	c := p.channel
	pushes, pushesErr := c.encodeEvents(s, r.Pushes)
	change, replyErr := p.prepareReply(r)
	if err := errors.Join(rights.ValidatePresence(r.Presence), pushesErr, replyErr); err != nil {
		p.handlerCrashed(s, err)
		return
	}

	if r.Assigns != nil {
		c.extra.assigns = r.Assigns
	}
	change.execute(s, c)
	if c.phase.receives() {
		s.send(pushes...)
	}

	p.conclude(s, r)
}

// prepareReply stores the encoded reply in the call, and returns the change of the client's presence. A change from
// the handler takes precedence over the one that the client has requested.
func (p *Push) prepareReply(r PushResponse) (change presenceChange, err error) {
	call := p.call
	change = presenceChange{track: r.Presence, untrack: r.Untrack}
	if r.Reply == nil {
		if p.keyed { // the client retries such a push until it has a reply
			call.reply = p.ok()
		}
		return change, nil
	}

	switch {
	case r.Reply.Status != "" && r.Reply.Status != phx.StatusOK:
		call.rejection = rejectionIn(r.Reply.Payload)
	case r.Presence == nil && !r.Untrack:
		change = call.change
	}
	call.reply, err = p.channel.encodeReply(p.channel.replyRef(), p.ref, p.topic, *r.Reply)
	return change, err
}

// conclude sends the reply, and closes the channel if the response says so.
func (p *Push) conclude(s *step, r PushResponse) {
	c, call := p.channel, p.call
	switch {
	case r.Failed != nil: // ok would hide the loss
		s.do(broadcastFailed)
		p.reply(s, c.version.Refusal(c.replyRef(), p.ref, p.topic, Reason(r.Failed)), r.Failed)
	case call.reply.Len() > 0:
		p.reply(s, call.reply, call.rejection)
	}

	if r.Stop {
		endedNow := c.close(s, LeftStopped, r.StopReason)
		if endedNow {
			s.do(stopped)
		}
	}

	if r.Failed != nil {
		p.endCall(s, broadcastFailed, r.Failed)
	} else {
		p.endCall(s, pushDenied, call.rejection)
	}
}

// endCall reports the result code to the log and the trace, and releases the push. code applies only with an error.
func (p *Push) endCall(s *step, code ResultCode, err error) {
	topic := p.channel.topic
	event := p.call.span.Facts.Event
	switch {
	case err == nil:
		s.do(PushWorked{p.channel})
	case code == pushDenied:
		s.do(PushRejected{topic, event, "refused by the handler", Reason(err)})
	case errors.Is(err, limits.ErrHandler):
		s.do(PushRejected{topic, event, limits.ErrHandler.Error(), ""})
	case code == crashed:
		s.do(PushRejected{topic, event, "handler crashed", err.Error()})
	default:
		s.do(PushRejected{topic, event, Reason(err), ""})
	}

	s.endSpan(p.Span(), p.channel, code, err)
	p.finish(s)
}
