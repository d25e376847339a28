package handlers

import (
	"context"
	"sync"
	"time"

	"go.opentelemetry.io/otel/trace"

	"github.com/skein-mesh/skein/internal/callstream"
	handlerv1 "github.com/skein-mesh/skein/proto/gen/skein/handler/v1"
	"github.com/skein-mesh/skein/services/router/internal/schedule"
)

// permitInterval is how often a retry that waits asks the scheduler for a call.
const permitInterval = 250 * time.Millisecond

// pushWithKey returns the result of any call of a push, and makes a call itself if the scheduler permits one. It
// waits for at most one timeout, so a slow message delays neither a drain nor the leave of its channel.
func (c call) pushWithKey(ctx context.Context, req *handlerv1.PushRequest, from origin) pushResult {
	p := c.keyed.arrive(from.scopedKey + from.content)
	defer c.depart(ctx, p)
	defer p.once.linkToPublisher(trace.SpanFromContext(ctx))
	from.once = &p.once
	b, release := c.backends.hold(c.target)
	defer release()
	// Until slowUntil, the edge asks again by itself. Then the client learns of each timeout, and its retries do not
	// wait, because each would take a place of its edge.
	slowUntil, deadline := p.began.Add(2*c.timeout+schedule.Overtime), time.Now().Add(c.edgeTimeout())
	pendingOr := func(err error) error {
		if time.Now().Before(slowUntil) {
			return callstream.ErrPending
		}
		return err
	}
	extendWait := sync.OnceFunc(c.extendWait)
	for {
		o := &overtime{ticket: c.newTicket(ctx)}
		result, callEnded := c.keyed.next(ctx, p, b.queue, req.GetCaller(), o)
		if o.ctx != nil {
			o.onTimeout = c.failEarly(ctx)
			if o.ticket.Retry() {
				o.onTimeout = func(err error) { c.edge.FailEarly(ctx, pendingOr(err)) }
			}
			if result = c.pushOnce(ctx, req, from, o); c.keyed.end(p, b.queue, o, result) {
				return result
			}
			continue
		}
		switch {
		case callEnded == nil:
			return result
		case ctx.Err() != nil || !time.Now().Before(deadline) || time.Now().After(slowUntil):
			return pushResult{err: pendingOr(errNoResponse)}
		}
		extendWait()
		select {
		case <-callEnded:
		case <-time.After(min(permitInterval, time.Until(deadline))):
		}
		if c.gate.stopped() {
			return pushResult{err: callstream.ErrStopping}
		}
	}
}

// depart ends a request for a push, and counts what is lost if it was the last one.
func (c call) depart(ctx context.Context, p *keyedPush) {
	forgotten, needsRetry := c.keyed.depart(p)
	if forgotten {
		c.countLoss(ctx, resultForgotten)
	}
	if needsRetry {
		later := call{Proxy: c.Proxy, route: c.route} // so that the timer does not keep the request
		c.keyed.awaitRetry(p, func() { later.countLoss(ctx, neverRetried) })
	}
}

// next returns the result for a retry, or sets o.ctx if the retry has to make the call o, and then to call end.
// Otherwise it returns a channel that is closed when a call has ended.
func (ps *keyedPushes) next(
	ctx context.Context, p *keyedPush, q *queue, caller *handlerv1.Caller, o *overtime,
) (result pushResult, callEnded <-chan struct{}) {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	switch {
	case p.last.isFor(caller) && p.last.succeeded():
		return p.last, nil
	case p.last.isFor(caller) && p.calls.Open == 0: // the user may correct the cause, and send the message again
		result, p.last = p.last, pushResult{}
		return result, nil
	case q.permit(&p.calls, o.ticket):
		if o.ctx, o.isCopy = context.WithoutCancel(ctx), p.calls.Open > 1; o.isCopy {
			o.ctx, p.abortCopy = context.WithCancel(o.ctx)
		}
		return pushResult{}, nil
	case p.callEnded == nil:
		p.callEnded = make(chan struct{})
	}
	return pushResult{}, p.callEnded
}

// end records the result of a call, and reports whether its request is over.
func (ps *keyedPushes) end(p *keyedPush, q *queue, o *overtime, result pushResult) (over bool) {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	outcome := schedule.Answered
	if result.temporary() && o.late {
		outcome = schedule.TimedOut
	} else if result.temporary() {
		outcome = schedule.Failed
	}
	q.finished(&p.calls, o.ticket, outcome, callstream.RetryAfter(result.err))
	p.unanswered = p.unanswered || o.unanswered
	// A copy can fail only because of the first call, for example at a unique index, or share that call's late crash.
	final := !result.temporary() && !result.succeeded()
	ignored := final && o.isCopy
	settles := result.succeeded() || final && !ignored && !p.last.succeeded()
	// An edge that gives up just before a success arrives repeats the push. A retry has spent some of its time waiting.
	mayMissEdge := result.succeeded() && (o.nearlyLate || o.ticket.Retry())
	p.settled = p.settled || settles
	if settles && (o.stayedOpen || p.calls.Open > 0) {
		p.last, p.awaited = result, true
	} else if mayMissEdge {
		p.last = result
	}
	if p.abortCopy != nil && (o.isCopy || result.succeeded()) {
		p.abortCopy()
	}
	if p.callEnded != nil {
		close(p.callEnded)
		p.callEnded = nil
	}
	return o.stayedOpen || result.succeeded() || p.calls.Open == 0 && !p.last.isFor(result.caller) && !ignored
}
