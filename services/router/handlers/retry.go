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
func (r call) pushWithKey(ctx context.Context, req *handlerv1.PushRequest, from origin) pushed {
	p := r.keyed.arrive(from.scopedKey + from.content)
	defer r.depart(ctx, p)
	defer p.once.markDuplicate(trace.SpanFromContext(ctx))
	from.once = &p.once
	b, release := r.backends.hold(r.target)
	defer release()
	// Until slowUntil, the edge asks again by itself. Then the client learns of each timeout, and its retries do not
	// wait, because each would take a place of its edge.
	slowUntil, deadline := p.began.Add(2*r.timeout+schedule.Overtime), time.Now().Add(r.edgeTimeout())
	inVain := func(err error) error {
		if time.Now().Before(slowUntil) {
			return callstream.ErrPending
		}
		return err
	}
	extend := sync.OnceFunc(r.extend)
	for {
		o := &overtime{ticket: r.describe(ctx)}
		result, changed := r.keyed.next(ctx, p, b.queue, req.GetCaller(), o)
		if o.ctx != nil {
			o.timedOut = r.failEarly(ctx)
			if o.ticket.Retry() {
				o.timedOut = func(err error) { r.edge.FailEarly(ctx, inVain(err)) }
			}
			if result = r.pushOnce(ctx, req, from, o); r.keyed.end(p, b.queue, o, result) {
				return result
			}
			continue
		}
		switch {
		case changed == nil:
			return result
		case ctx.Err() != nil || !time.Now().Before(deadline) || time.Now().After(slowUntil):
			return pushed{err: inVain(errNoResponse)}
		}
		extend()
		select {
		case <-changed:
		case <-time.After(min(permitInterval, time.Until(deadline))):
		}
		if r.calls.stopped() {
			return pushed{err: callstream.ErrStopping}
		}
	}
}

// depart ends a request for a push, and counts what is lost if it was the last one.
func (r call) depart(ctx context.Context, p *keyedPush) {
	forgotten, needsRetry := r.keyed.depart(p)
	if forgotten {
		r.countLoss(ctx, resultForgotten)
	}
	if needsRetry {
		later := call{Proxy: r.Proxy, route: r.route} // so that the timer does not keep the request
		r.keyed.awaitRetry(p, func() { later.countLoss(ctx, neverRetried) })
	}
}

// next returns the result for a retry, or sets o.ctx if the retry has to make the call o, and then to call end.
// Otherwise it returns a channel that is closed when a call has ended.
func (ps *keyedPushes) next(
	ctx context.Context, p *keyedPush, q *queue, caller *handlerv1.Caller, o *overtime,
) (result pushed, changed <-chan struct{}) {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	switch {
	case p.last.isFor(caller) && p.last.succeeded():
		return p.last, nil
	case p.last.isFor(caller) && p.calls.Open == 0: // the user may correct the cause, and send the message again
		result, p.last = p.last, pushed{}
		return result, nil
	case q.permit(&p.calls, o.ticket):
		if o.ctx, o.copy = context.WithoutCancel(ctx), p.calls.Open > 1; o.copy {
			o.ctx, p.abortCopy = context.WithCancel(o.ctx)
		}
		return pushed{}, nil
	case p.changed == nil:
		p.changed = make(chan struct{})
	}
	return pushed{}, p.changed
}

// end records the result of a call, and reports whether its request is over.
func (ps *keyedPushes) end(p *keyedPush, q *queue, o *overtime, result pushed) (over bool) {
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
	ignored := final && o.copy
	counts := result.succeeded() || final && !ignored && !p.last.succeeded()
	// An edge that gives up just before a success arrives repeats the push. A retry has spent some of its time waiting.
	mayMissEdge := result.succeeded() && (o.nearlyLate || o.ticket.Retry())
	p.settled = p.settled || counts
	if counts && (o.open || p.calls.Open > 0) {
		p.last, p.awaited = result, true
	} else if mayMissEdge {
		p.last = result
	}
	if p.abortCopy != nil && (o.copy || result.succeeded()) {
		p.abortCopy()
	}
	if p.changed != nil {
		close(p.changed)
		p.changed = nil
	}
	return o.open || result.succeeded() || p.calls.Open == 0 && !p.last.isFor(result.caller) && !ignored
}
