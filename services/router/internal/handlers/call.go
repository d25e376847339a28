package handlers

import (
	"cmp"
	"context"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/skein-mesh/skein/internal/callstream"
	"github.com/skein-mesh/skein/internal/telemetry"
	"github.com/skein-mesh/skein/internal/turns"
	"github.com/skein-mesh/skein/internal/wait"
	handlerv1 "github.com/skein-mesh/skein/proto/gen/skein/handler/v1"
	"github.com/skein-mesh/skein/services/router/internal/handlers/schedule"
)

// call is one request to the proxy, with the route that was selected for it. The route stays the same if the
// configuration is reloaded meanwhile.
type call struct {
	*Proxy
	route

	edge       *callstream.Call // the request and its terms, as the edge has sent them
	extendWait func()           // makes the edge wait longer
}

// responseRules defines how to handle the response of a method. Both fields may be nil.
type responseRules[Req, Resp any] struct {
	check  func(*Req, *Resp) error          // reports why a response is invalid
	reject func(*handlerv1.Rejection) *Resp // returns the response that means a rejection
}

// method is a method of [client].
type method[Req, Resp any] = func(client, context.Context, *Req, ...grpc.CallOption) (*Resp, error)

// forward runs [callBackend] inside the gate, so that a stopping router waits for the call. If the router is stopping
// already, it returns ErrStopping.
func forward[Req, Resp any](
	ctx context.Context, c call, req *Req, invoke method[Req, Resp], rules responseRules[Req, Resp],
) (*Resp, error) {
	if !c.gate.enter() {
		return nil, callstream.ErrStopping
	}
	defer c.gate.leave()
	return callBackend(ctx, &flight{call: c}, req, invoke, rules)
}

// callBackend waits until the scheduler allows a call, sends it, and validates its response. The timeout begins after
// the wait, so that the queue takes none of the handler's time. The caller has entered the gate, and f has only its
// call.
func callBackend[Req, Resp any](
	ctx context.Context, f *flight, req *Req, invoke method[Req, Resp], rules responseRules[Req, Resp],
) (*Resp, error) {
	c := f.call
	if c.target == "" {
		c.metrics.count(ctx, c.kind.Label, "", unconfigured)
		return nil, status.Errorf(codes.FailedPrecondition,
			"this router has no %s; configure the same namespaces for routers and edges", c.missing)
	}

	b, release := c.backends.hold(c.target)
	defer release()
	conn, err := b.connection()
	if err != nil {
		outcome := outcomeOf(ctx, err)
		c.metrics.count(ctx, c.kind.Label, b.target, outcome)
		b.health.recordCall(ctx, outcome, err)
		return nil, err
	}

	f.backend = b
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
			return nil, err
		}
		c.extendWait()
	}

	if ctx.Done() != nil && c.kind != callstream.Events {
		var release func()
		ctx, release = c.outliveClient(ctx)
		defer release()
	}

	var resp *Resp
	err = f.send(ctx, func(ctx context.Context) (err error) {
		resp, err = invoke(client{handlerv1.NewChannelHandlerClient(conn), handlerv1.NewEventServiceClient(conn)}, ctx, req)
		return err
	})

	if rejection := rejectionOf(err); rejection != nil && rules.reject != nil {
		resp, err = rules.reject(rejection), nil
	}
	if err == nil && rules.check != nil {
		err = rules.check(req, resp)
	}

	if err = f.end(ctx, err); err != nil {
		return nil, err
	}
	return resp, nil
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
