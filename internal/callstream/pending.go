package callstream

import (
	"context"
	"errors"
	"time"

	"google.golang.org/grpc/status"

	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
)

// pending is a call that a stream has taken over. It is in the send queue to be sent, and again to be cancelled.
//
// Four events can end it: its result, its timer, its cancellation and the end of the stream. Only the first one gets
// the call from [clientStream.remove], and must give it a result. A call that was removed is no longer sent.
type pending struct {
	// Static after construction.
	deadline time.Time
	timeout  time.Duration

	// Guarded by the mutex of the stream.
	seq      uint64
	call     *outgoing           // nil once it was removed
	message  *meshv1.HandlerCall // nil once it was sent, so that a slow call does not keep it
	timer    *time.Timer
	unwatch  func() bool // nil unless the call can be cancelled alone
	extended time.Time   // when the router has last extended the call, see [Handler.Serve]; zero if never
	overdue  bool        // the call has outlasted its first deadline, and can no longer be cancelled
}

func (p *pending) sent() bool { return p.message == nil }

func (p *pending) cancelled() bool {
	return !p.overdue && errors.Is(p.call.ctx.Err(), context.Canceled)
}

// abandoned returns the result of a call for which the edge no longer waits. No other router may get such a call.
func abandoned(reason error) *meshv1.HandlerResult {
	return failed(status.FromContextError(reason).Err(), false)
}

// start takes a call over, and sends it.
func (s *clientStream) start(o *outgoing, m *meshv1.HandlerCall) {
	ctx, courier := o.ctx, o.courier // after add, another goroutine may own o

	// If ctx ends only together with the client, the end of the stream fails the call, so ctx needs no watch.
	endsWithStream := ctx.Done() == o.client.stopping

	p := &pending{call: o, message: m, deadline: o.Deadline, timeout: o.Deadline.Sub(o.began)}
	if err := s.add(p); err != nil {
		o.receive(failed(err, true))
		return
	}

	courier.sendCall(ctx, p)
	if !endsWithStream {
		s.watch(ctx, p) // only now, so that a cancellation cannot overtake the call
	}
}

func (s *clientStream) add(p *pending) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.err != nil {
		return s.err
	}

	s.seq++
	p.seq = s.seq
	s.calls[p.seq] = p
	p.timer = time.AfterFunc(time.Until(p.deadline), func() { s.expire(p) })
	return nil
}

func (s *clientStream) watch(ctx context.Context, p *pending) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if p.call != nil {
		p.unwatch = context.AfterFunc(ctx, func() { s.cancel(p) })
	}
}

// take marks a call as sent, and returns its message. It returns nil if the call was removed.
func (s *clientStream) take(p *pending) *meshv1.HandlerCall {
	s.mu.Lock()
	defer s.mu.Unlock()
	if p.call == nil {
		return nil
	}

	m := p.message
	m.Seq, m.TimeoutUs = p.seq, time.Until(p.deadline).Microseconds()
	p.message = nil
	return m
}

// remove returns the call of p, which must still have it. The caller holds mu.
func (s *clientStream) remove(p *pending) *outgoing {
	delete(s.calls, p.seq)
	p.timer.Stop()
	if p.unwatch != nil {
		p.unwatch()
	}

	o := p.call
	p.call = nil
	return o
}

// settle passes a result to its call.
func (s *clientStream) settle(r *meshv1.HandlerResult) {
	var o *outgoing
	s.mu.Lock()
	switch p := s.calls[r.GetSeq()]; {
	case p == nil: // it was given up
	case r.GetPublishing():
		p.extended = time.Now()
	default:
		o = s.remove(p)
	}
	s.mu.Unlock()

	if o != nil {
		o.receive(r)
	}
}

// expire fails a call whose timer has fired, unless the router has extended it. Without an extension, p.extended is the
// zero time, so no time is left. expire sends no cancellation, because the router has the deadline too, and must count
// a timeout.
func (s *clientStream) expire(p *pending) {
	s.mu.Lock()
	defer s.mu.Unlock()

	switch left := time.Until(p.extended.Add(p.timeout + ExtraTime)); {
	case p.call == nil:
	case left > 0:
		p.overdue = true
		p.timer.Reset(left)
	default:
		s.remove(p).receive(abandoned(context.DeadlineExceeded))
	}
}

func (s *clientStream) cancel(p *pending) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if p.call == nil || !p.cancelled() {
		return
	}

	s.remove(p).receive(abandoned(context.Canceled))
	if p.sent() {
		s.out.note(p) // [clientStream.pack] turns this second entry into a cancellation
	}
}
