package handlers

import (
	"cmp"
	"context"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/skein-mesh/skein/internal/callstream"
	"github.com/skein-mesh/skein/internal/telemetry"
	"github.com/skein-mesh/skein/internal/turns"
	"github.com/skein-mesh/skein/internal/wait"
	"github.com/skein-mesh/skein/services/router/internal/handlers/schedule"
	"github.com/skein-mesh/skein/services/router/internal/handlers/webhook"
)

// call is one request to the proxy, with the route that was selected for it. The route stays the same if the
// configuration is reloaded meanwhile.
type call struct {
	*Proxy
	route

	edge       *callstream.Call // the request and its terms, as the edge has sent them
	extendWait func()           // makes the edge wait longer
}

// forward runs [flight.callBackend] inside the gate, so that a stopping router waits for the call. resp is empty, and
// becomes the response for the edge. If the router is stopping already, forward returns ErrStopping.
func (c call) forward(ctx context.Context, resp proto.Message) error {
	if !c.gate.enter() {
		return callstream.ErrStopping
	}
	defer c.gate.leave()

	c.edge.Response = resp
	return (&flight{call: c}).callBackend(ctx, resp)
}

// callBackend waits until the scheduler allows a call, sends it, and validates its response. The timeout begins after
// the wait, so that the queue takes none of the handler's time. The caller has entered the gate.
func (f *flight) callBackend(ctx context.Context, resp proto.Message) error {
	c := &f.call
	if c.target == "" {
		c.metrics.count(ctx, c.kind.Label, "", unconfigured)
		return status.Errorf(codes.FailedPrecondition,
			"this router has no %s; configure the same namespaces for routers and edges", c.missing)
	}

	b, release := c.backends.hold(c.target)
	defer release()
	conn, err := b.connection()
	if err != nil {
		outcome := outcomeOf(ctx, err)
		c.metrics.count(ctx, c.kind.Label, b.target, outcome)
		b.health.recordCall(ctx, outcome, err)
		return err
	}

	f.backend, f.conn = b, conn
	f.request = webhook.Call{Kind: c.kind, Request: c.edge.Request, Response: resp}
	f.ticket = c.newTicket()
	f.ticket.Repeats = f.repeats
	if c.kind.Outlives { // the edge may give up on a leave or stop, but the backend still needs it
		ctx = context.WithoutCancel(ctx)
	}

	// decided is nil if the call may be sent at once. Otherwise the call is queued or refused, and await learns the
	// result.
	decided := b.queue.submit(&f.ticket)
	if decided != nil {
		waited := telemetry.BeginWait(ctx, "router await handler")
		err := c.await(ctx, b, &f.ticket, decided)
		waited(err)
		if err != nil {
			return err
		}
		c.extendWait()
	}

	if ctx.Done() != nil && c.kind != callstream.Events {
		var release func()
		ctx, release = c.outliveClient(ctx)
		defer release()
	}

	err = asRejection(f.send(ctx), resp)
	if err == nil {
		err = checkResponse(c.edge.Request, resp)
	}
	return f.end(ctx, err)
}

// outliveClient returns the context for a call that continues if its client leaves. Many backends finish a request that
// is closed, so clients that give up would otherwise let more calls pass than there are places. Like a late call, it
// then delays no stop.
func (c call) outliveClient(ctx context.Context) (_ context.Context, release func()) {
	own, cancel := context.WithCancel(context.WithoutCancel(ctx))
	unwatch := context.AfterFunc(ctx, func() {
		c.gate.late.Add(1)
		defer c.gate.late.Add(-1)
		wait.For(own, c.gate.stopping)
		cancel()
	})

	return own, func() {
		unwatch()
		cancel()
	}
}

// callOverhead is the memory of a call beside its request: a goroutine and its contexts, in bytes.
const callOverhead = 8 << 10

// edgeTimeout returns the timeout of a call, or less if its edge has less time.
func (c call) edgeTimeout() time.Duration { return min(cmp.Or(c.edge.Timeout, c.timeout), c.timeout) }

// newTicket returns the ticket of a call, which describes it to the scheduler and identifies it there.
func (c call) newTicket() schedule.Call {
	return schedule.Call{
		Class:   c.kind.Class,
		Caller:  callstream.CallerOf(c.edge.Request, c.routes().settings.TenantClaim),
		Bytes:   callOverhead + proto.Size(c.edge.Request),
		Retried: c.edge.Key != "",
		Latest:  time.Now().Add(c.kind.Patience(c.edgeTimeout()) - c.edge.Waited),
	}
}

// await returns nil when a queued call may be sent, or else the error for the edge. A router that stops hands queued
// leaves back to their edges, because no caller would cancel them, and they would delay the stop.
func (c call) await(ctx context.Context, b *backend, ticket *schedule.Call, decided verdict) error {
	var stopping <-chan struct{}
	if c.kind.Outlives {
		stopping = c.gate.stopping
	}

	retryAfter := time.Second
	select {
	case retryAfter = <-decided:
	case <-stopping:
		if !b.queue.withdraw(ticket) {
			retryAfter = <-decided
		}
	case <-ctx.Done():
		if !b.queue.withdraw(ticket) {
			// The verdict has crossed the cancellation. A place that is not returned would be lost for good.
			hasPlace := <-decided == 0
			if hasPlace {
				b.queue.done(ticket, schedule.Failed)
			}
		}
		c.metrics.count(ctx, c.kind.Label, b.target, cancelled)
		return status.FromContextError(ctx.Err()).Err()
	}
	if retryAfter == 0 {
		return nil
	}

	// If the calls ahead of this one wait for a connection, the cause is an outage, and not the load.
	if ticket.Class != turns.Background && b.unreachable.Load() {
		c.metrics.count(ctx, c.kind.Label, b.target, unavailable)
		return status.Errorf(codes.Unavailable, "handler %s is unreachable; this call was not sent", b.target)
	}
	c.metrics.count(ctx, c.kind.Label, b.target, refused)
	return callstream.WithRetry(status.Newf(codes.ResourceExhausted,
		"handler %s has more calls than handler_calls allows; this one was not sent", b.target), retryAfter)
}
