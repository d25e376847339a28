package handlers

import (
	"context"
	"time"

	"go.opentelemetry.io/otel/trace"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/skein-mesh/skein/internal/callstream"
	handlerv1 "github.com/skein-mesh/skein/proto/gen/skein/handler/v1"
)

// A client repeats a push with a key after each timeout, and nobody knows whether the response was lost or is
// slow. So the first retry calls the handler again. Later ones only wait for these two calls, each for one timeout.
// No edge waits longer than for any other push, so a slow message delays neither a drain nor the leave of its
// channel.

// pushWithKey calls the handler, unless the push has a result or enough calls already.
func (r call) pushWithKey(ctx context.Context, req *handlerv1.PushRequest, from origin) pushed {
	p, turn := r.keyed.arrive(from.scopedKey+from.content, req.GetCaller())
	defer r.keyed.depart(p)
	defer p.once.markDuplicate(trace.SpanFromContext(ctx))
	from.once = &p.once
	switch {
	case turn == nil:
		return r.awaitPush(ctx, p, req.GetCaller(), nil)
	case turn.number == 1:
		turn.timedOut = r.failEarly(ctx)
		result := r.pushOnce(ctx, req, from, &turn.overtime)
		r.keyed.end(p, turn, result)
		return result
	case !r.calls.enter():
		r.keyed.end(p, turn, pushed{err: callstream.ErrStopping})
		return pushed{err: callstream.ErrStopping}
	}
	own := make(chan pushed, 2) // at the timeout, and at the end
	turn.timedOut = func(err error) { own <- pushed{err: err} }
	go func() {
		defer r.calls.leave()
		result := r.pushOnce(ctx, req, from, &turn.overtime)
		r.keyed.end(p, turn, result)
		own <- result
	}()
	return r.awaitPush(ctx, p, req.GetCaller(), own)
}

// awaitPush returns the first result of any call of a push. own receives the outcome of the call that this retry has
// begun, and is nil without one.
func (r call) awaitPush(ctx context.Context, p *keyedPush, caller *handlerv1.Caller, own <-chan pushed) pushed {
	var timeout <-chan time.Time
	if own != nil {
		r.extend() // so that the timeout of that call ends before that of the edge
	}
	for {
		result, changed := r.keyed.result(p, caller)
		if changed == nil && (own == nil || !result.temporary()) {
			return result
		}
		if own == nil && timeout == nil {
			r.extend()
			timeout = time.After(min(r.edgeTimeout(), r.pendingTime(p)))
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return pushed{err: status.FromContextError(ctx.Err()).Err()}
		case <-timeout:
			return r.stillOpen(p)
		case mine := <-own:
			own = nil
			result, changed = r.keyed.result(p, caller)
			code := status.Code(mine.err)
			switch {
			case changed == nil && !result.temporary():
				return result
			case changed != nil && code == codes.DeadlineExceeded:
				return r.stillOpen(p)
			case changed != nil && (code == codes.ResourceExhausted || mine.crashed()): // the other call can succeed
			default:
				return mine
			}
		}
	}
}

// pendingTime returns for how much longer a push counts as slow. After that, its client learns of each timeout, and
// its retries do not wait, because each would take a place of its edge.
func (r call) pendingTime(p *keyedPush) time.Duration {
	return 2*r.timeout + usualOvertime - time.Since(p.began)
}

// stillOpen returns the result of a retry that has waited in vain.
func (r call) stillOpen(p *keyedPush) pushed {
	if r.pendingTime(p) > 0 {
		return pushed{err: callstream.ErrPending}
	}
	return pushed{err: errNoResponse}
}
