package session

import (
	"fmt"

	"github.com/skein-mesh/skein/internal/steps"
	"github.com/skein-mesh/skein/pkg/grant"
	"github.com/skein-mesh/skein/services/edge/internal/protocol"
)

// execute runs on the goroutine with the turn, without a lock. Results return as events.
func (s *Session) execute(effect protocol.Effect) {
	switch e := effect.(type) {
	case protocol.ResultCode:
		s.shared.counts.add(e)
	case protocol.PushWorked:
		s.pushWorked(e.Channel.Topic())
		s.shared.counter(steps.Push).Worked(e.Channel.Topic())
	case protocol.Send:
		if e.Frame.Len() > 0 {
			s.conn.Send(e.Frame)
		}
		s.failed(e.Err)
	case protocol.Close:
		s.Close(e.Code, e.Reason)
	case protocol.Finished:
		s.finished()
	case *protocol.Subscribe:
		s.subscribe(e)
	case *protocol.GoLive:
		s.post(channelOf(e.Channel).goLive(e))
	case protocol.CatchUp:
		channelOf(e.Channel).catchUp(e)
	case protocol.Release:
		channelOf(e.Channel).release()
	case protocol.Announce:
		channelOf(e.Channel).announce()
	case protocol.Unsubscribe:
		if c, ok := e.Channel.Host.(*Channel); ok {
			c.unsubscribe()
		}
	default:
		s.call(effect)
	}
}

// call executes the effects that reach other processes.
func (s *Session) call(effect protocol.Effect) {
	deps := s.shared
	switch e := effect.(type) {
	case protocol.Publish:
		s.publish(e)
	case protocol.CallPush:
		p := e.Push
		e.Caller.Trace = spanOf(p.Span()).context
		deps.Backend.Push(e.Namespace, e.Caller, e.Event, e.Ref, e.Payload, func(r protocol.PushResponse, err error) {
			s.expedite(func(*protocol.Channel) bool { return true }) // the edge does not know the topics of a handler's broadcasts
			s.post(protocol.PushReplied{Push: p, Response: r, Err: err})
		})
	case protocol.CallJoin:
		c := e.Channel
		e.Caller.Trace = spanOf(e.Span).context
		deps.Backend.Join(e.Namespace, e.Caller, e.Params, func(r protocol.JoinResponse, err error) {
			s.post(protocol.JoinReplied{Channel: c, Response: r, Err: err})
		})
	case protocol.Leave:
		deps.Backend.Leave(e.Namespace, e.Caller, e.Reason)
	case protocol.Verify:
		c := e.Channel
		deps.Tokens.Verify(e.Token,
			func(g *grant.Grant, err error) { s.verified(protocol.Verified{Channel: c, Grant: g, Err: err}) })
	case protocol.Read:
		s.read(e)
	default:
		s.list(effect)
	}
}

// list executes the effects on presence lists and occupants.
func (s *Session) list(effect protocol.Effect) {
	tracker, occupants := s.shared.Presence, s.shared.Occupants
	switch e := effect.(type) {
	case protocol.Watch:
		tracker.Enter(e.Channel.Topic(), channelOf(e.Channel), e.MaxListed, e.Entry)
	case protocol.Track:
		if e.Entry == nil {
			tracker.Untrack(e.Channel.Topic(), channelOf(e.Channel))
		} else {
			tracker.Track(e.Channel.Topic(), channelOf(e.Channel), *e.Entry)
		}
	case protocol.Unwatch:
		tracker.Leave(e.Channel.Topic(), channelOf(e.Channel), e.Returns)
	case protocol.Occupy:
		if occupants != nil && e.Channel == nil {
			occupants.Enter(s, e.User, "")
		} else if occupants != nil {
			occupants.Enter(channelOf(e.Channel), e.User, e.Channel.Topic())
		}
	case protocol.Vacate:
		if occupants != nil {
			occupants.Leave(s.occupant(e.Channel), e.Returns)
		}
	case protocol.Identify:
		if e.Channel == nil {
			s.user.Store(optional(e.User))
		} else if c, ok := e.Channel.Host.(*Channel); ok {
			c.identify(e.User)
		}
		if occupants != nil {
			occupants.SetUser(s.occupant(e.Channel), e.User)
		}
	default:
		s.observe(effect)
	}
}

func (s *Session) occupant(c *protocol.Channel) any {
	if c == nil {
		return s
	}
	return c.Host
}

// observe executes the effects for operators.
func (s *Session) observe(effect protocol.Effect) {
	deps := s.shared
	switch e := effect.(type) {
	case protocol.BeginSpan:
		own := deps.beginSpan(e.Name, e.Topic, e.Within, e.Wait)
		if own.end != nil {
			e.Host = own
		}
	case protocol.EndSpan:
		if end := spanOf(e.Span).end; end != nil {
			end(s.report(e.Topic, e.Facts))
		}
	case protocol.Replayed:
		s.traceReplay(e)
	case protocol.Resumed:
		if e.Recovered {
			deps.recovered.Add(1)
		} else {
			deps.gaps.Add(1)
		}
	case protocol.JoinWorked:
		s.joinWorked(e.Channel.Topic())
		deps.counter(steps.Join).Worked(e.Channel.Topic())
	case protocol.Limited:
		if e.Limit == steps.PushRate {
			s.pushFailed(pushDelayed, e.Pause)
		}
		s.limited(e.Limit, e.Topic)
	case protocol.ClaimChecked:
		deps.claimChecked(e)
	case protocol.Renewed:
		deps.Steps.Renewed(e.Token, e.Changed)
	case protocol.PushRejected:
		s.pushRejected(e.Topic, e.Reason)
		deps.stepFailed(steps.Push, e.Reason, e.Topic, e.Event, e.Detail)
	case protocol.Rejected:
		s.joinRejected(e.Topic)
		deps.stepFailed(steps.Join, e.Reason, e.Topic, "", e.Detail)
		if deps.Rejected != nil {
			deps.Rejected(e.Topic, e.User, e.Reason)
		}
		s.recordJoin(e.Topic, e.User, e.Reason, e.Detail)
	case protocol.JoinUnserved:
		s.joinRejected(e.Topic)
		deps.stepFailed(steps.Join, e.Reason, e.Topic, "", "")
		s.recordJoin(e.Topic, e.User, e.Reason, "a router, a handler or a history did not serve the join")
	case protocol.Ended:
		s.recordChannel(e)
	case protocol.Dropped:
		s.failed(e.Err)
		if deps.Dropped != nil {
			deps.Dropped(s.socketUser(), e.Messages, e.Err)
		}
	case protocol.Banned, protocol.Outdated:
		// Disconnect and Reload have already read these from their step.
	default:
		panic(fmt.Sprintf("session: the effect %T has no case", effect)) //nolint:forbidigo // only a new effect without a case gets here
	}
}
