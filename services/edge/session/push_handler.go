package session

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"sync/atomic"

	"github.com/skein-mesh/skein/pkg/channel"
	"github.com/skein-mesh/skein/pkg/phx"
	"github.com/skein-mesh/skein/pkg/wsframe"
)

// pendingPush is a push that waits for a handler.
type pendingPush struct {
	noReply    bool // the client wants no reply
	ref, topic phx.Term
	payload    Payload
	size       int32 // bytes that count as waiting
	span       span
	presence   presenceChange // if the handler replies ok
}

// callHandler calls the handler when it has responded to the earlier pushes of the
// channel.
func (s *Session) callHandler(c *Channel, event string, m phx.Message, presence presenceChange) {
	p := &pendingPush{noReply: c.noReply(event), ref: m.Ref, topic: m.Topic, payload: Payload{bytes.Clone(m.Payload), m.Binary}, presence: presence}
	if c.format.Supabase {
		event = eventOf(event, m)
	}
	p.span = s.begin(c.topic, spanPush)
	p.size = int32(len(m.Payload) + len(event) + len(m.Ref) + len(m.Topic)) //nolint:gosec // of one frame
	s.shared.counts.add(pushed)
	s.unanswered.Add(1)
	s.waiting.Add(p.size)
	c.extra.mailbox.add(func() {
		if c.state.Load() == gone || c.extra.replaceTimedOut.Load() {
			s.shared.counts.add(unreplied)
			c.finishPush(p, errClosed)
			return
		}
		who := c.caller()
		who.Trace = p.span.context
		s.shared.Backend.Push(c.ns, who, event, plain(p.ref), p.payload, func(r PushResponse, err error) {
			c.respond(p, p.decide(&c.encoder, s.connection(), r, err))
		})
	})
	s.throttle()
}

// responseEffects contains the effects of a handler's response, in the order of their
// execution.
type responseEffects struct {
	crash      bool   // the channel ends with phx_error, and nothing else happens
	assigns    []byte // new assigns of the channel; nil for no change
	presence   presenceChange
	pushes     []wsframe.Frame
	broadcasts []channel.Broadcast
	reply      wsframe.Frame // zero for none
	stop       bool          // the channel ends with phx_close
	stopReason string        // for the client
	err        error         // why the push failed, or nil
}

// decide checks the complete response. If a part of it is invalid, nothing is executed,
// and the channel crashes.
func (p *pendingPush) decide(e *encoder, client channel.Connection, r PushResponse, err error) responseEffects {
	switch {
	case errors.Is(err, channel.ErrCrashed):
		return responseEffects{crash: true, err: err}
	case err != nil:
		return responseEffects{reply: e.version().Refusal(e.ref, p.ref, p.topic, reason(err)), err: err}
	}
	do := responseEffects{assigns: r.Assigns, stop: r.Stop, stopReason: r.StopReason, presence: presenceChange{track: r.Presence, untrack: r.Untrack}}
	var errs [3]error
	do.pushes, errs[0] = e.encodeEvents(r.Pushes)
	do.broadcasts, errs[1] = p.broadcasts(e, client, r.Broadcasts)
	if r.Reply != nil {
		do.reply, errs[2] = e.encodeReply(e.ref, p.ref, p.topic, *r.Reply)
		if ok := r.Reply.Status == "" || r.Reply.Status == phx.StatusOK; ok && r.Presence == nil && !r.Untrack {
			do.presence = p.presence
		}
	}
	if err := errors.Join(r.Presence.validate(), errs[0], errs[1], errs[2]); err != nil {
		return responseEffects{crash: true, err: err}
	}
	return do
}

// broadcasts returns the broadcasts of a response.
func (p *pendingPush) broadcasts(e *encoder, client channel.Connection, from []Broadcast) ([]channel.Broadcast, error) {
	var all []channel.Broadcast
	for _, f := range from {
		payload, err := f.Event.payload()
		b := channel.Broadcast{
			Topic: f.Topic, Event: f.Event.Name, Payload: payload, Binary: f.Event.Binary, Trace: p.span.context,
		}
		if f.Topic == "" || f.Topic == e.name() { // a private channel stays private
			b.Topic = e.topic
		}
		if f.ExcludeSender {
			b.Except = client
		}
		if err = errors.Join(err, b.Validate()); err != nil {
			return nil, fmt.Errorf("broadcast: %w", err)
		}
		all = append(all, b)
	}
	return all, nil
}

// respond executes the response of a handler. Broadcasts reach their topics even if the
// channel has ended.
func (c *Channel) respond(p *pendingPush, do responseEffects) {
	s := c.session
	if do.crash {
		c.crash(p.topic)
		c.finishPush(p, do.err)
		return
	}
	if do.err != nil {
		s.shared.counts.add(pushFailed)
	}
	if do.assigns != nil {
		c.extra.assigns = do.assigns
	}
	s.shared.Hub.IfSubscribed(c.topic, c, func() {
		c.updatePresence(do.presence)
		c.post(do.pushes)
	})
	reply, stop, why, err := do.reply, do.stop, do.stopReason, do.err
	s.publish(do.broadcasts, func(failure error) {
		if failure != nil { // ok would hide the loss
			reply, err = c.version().Refusal(c.ref, p.ref, p.topic, reason(failure)), failure
		}
		if reply.Len() > 0 && !p.noReply {
			c.reply(reply)
		}
		if stop && c.end(LeftStopped, c.closeFrames(p.topic, why)...) {
			s.shared.counts.add(stopped)
		}
		c.finishPush(p, err)
	})
}

// publish publishes all broadcasts. It calls done when the mesh has acknowledged them,
// which is after this client has received them. done receives one of their errors.
func (s *Session) publish(all []channel.Broadcast, done func(error)) {
	if len(all) == 0 {
		done(nil)
		return
	}
	var left atomic.Int32
	failures := make([]error, len(all))
	left.Store(int32(len(all))) //nolint:gosec // of one response
	for i, b := range all {
		markHistory(s.shared.Namespaces.Of(b.Topic), &b)
		s.shared.Mesh.Publish(b, func(err error) {
			if failures[i] = err; err != nil {
				s.shared.counts.add(broadcastFailed)
			}
			if left.Add(-1) == 0 {
				done(cmp.Or(failures...))
			}
		})
	}
}

// finishPush completes a push, so that the handler can receive the next one. err is the
// reason why this push has no reply, or nil.
func (c *Channel) finishPush(p *pendingPush, err error) {
	p.span.ends(err)
	c.session.answered(p.size)
	c.extra.mailbox.done()
}
