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
	"github.com/skein-mesh/skein/internal/tracing"
	"github.com/skein-mesh/skein/internal/turns"
	handlerv1 "github.com/skein-mesh/skein/proto/gen/skein/handler/v1"
	"github.com/skein-mesh/skein/services/router/internal/schedule"
)

// call is one call of a proxy.
type call struct {
	*Proxy
	route

	edge   *callstream.Call
	extend func() // makes the edge wait longer
}

// response defines how to handle the response of a method. All fields may be nil.
type response[Req, Resp any] struct {
	check    func(*Req, *Resp) error          // reports why a response is invalid
	reject   func(*handlerv1.Rejection) *Resp // returns the response that means a rejection
	overtime *overtime                        // awaits it beyond the timeout
}

// method is a method of [client].
type method[Req, Resp any] = func(client, context.Context, *Req, ...grpc.CallOption) (*Resp, error)

// forward is [exchange], unless the router stops.
func forward[Req, Resp any](
	ctx context.Context, r call, req *Req, invoke method[Req, Resp], handle response[Req, Resp],
) (*Resp, error) {
	if !r.calls.enter() {
		return nil, callstream.ErrStopping
	}
	defer r.calls.leave()
	return exchange(ctx, r, req, invoke, handle)
}

// exchange calls the backend of a route when the scheduler allows it. The timeout begins then. The caller has
// entered the gate.
func exchange[Req, Resp any](
	ctx context.Context, r call, req *Req, invoke method[Req, Resp], handle response[Req, Resp],
) (*Resp, error) {
	if r.target == "" {
		r.metrics.count(ctx, r.kind.Label, "", unconfigured)
		return nil, status.Errorf(codes.FailedPrecondition,
			"this router has no %s; configure the same namespaces for routers and edges", r.missing)
	}
	b, release := r.backends.hold(r.target)
	defer release()
	conn, err := b.connection()
	if err != nil {
		outcome := outcomeOf(ctx, err)
		r.metrics.count(ctx, r.kind.Label, b.target, outcome)
		b.health.called(ctx, outcome, err)
		return nil, err
	}
	var ticket *schedule.Call
	if handle.overtime != nil {
		ticket = handle.overtime.ticket
	}
	if ticket == nil {
		ticket = r.describe(ctx)
	}
	if decided := b.queue.submit(ticket); decided != nil {
		if r.kind.Outlives { // edges before 0.4.0 give it up after the timeout of its namespace
			ctx = context.WithoutCancel(ctx)
		}
		waited := tracing.Wait(ctx, "router await handler")
		err := r.await(ctx, b, ticket, decided)
		waited(err)
		if err != nil {
			return nil, err
		}
		r.extend()
	}
	f := &flight{call: r, backend: b, ticket: ticket, overtime: handle.overtime, sent: time.Now()}
	f.counted = r.metrics.begin(r.kind.Label, b.target)
	var resp *Resp
	err = f.send(ctx, func(ctx context.Context) (err error) {
		resp, err = invoke(client{handlerv1.NewChannelHandlerClient(conn), handlerv1.NewEventServiceClient(conn)}, ctx, req)
		return err
	})
	if r := rejectionOf(err); r != nil && handle.reject != nil {
		resp, err = handle.reject(r), nil
	}
	if err == nil && handle.check != nil {
		err = handle.check(req, resp)
	}
	if err = f.end(ctx, err); err != nil {
		return nil, err
	}
	return resp, nil
}

const (
	// callOverhead is the memory of a call beside its request: a goroutine and its contexts, in bytes.
	callOverhead = 8 << 10
	// maxEventKind is how many bytes of the name of an event distinguish kinds of pushes.
	maxEventKind = 64
)

// edgeTimeout returns the timeout of a call, or less if its edge has less time.
func (r call) edgeTimeout() time.Duration { return min(cmp.Or(r.edge.Timeout, r.timeout), r.timeout) }

// describe returns what the scheduler knows about a call.
func (r call) describe(ctx context.Context) *schedule.Call {
	timeout := r.edgeTimeout()
	c := &schedule.Call{
		Class: r.kind.Class, Kind: schedule.Kind{Method: r.kind.Label, Topics: r.topics}, Bytes: callOverhead + proto.Size(r.edge.Request),
		Caller:  callstream.CallerOf(r.edge.Request, r.routes().settings.TenantClaim),
		Timeout: timeout, Latest: time.Now().Add(r.kind.Patience(timeout) - r.edge.Waited),
	}
	if !r.routes().settings.Compatibility.EndsCallsAtTimeout() {
		c.Overtime = schedule.Overtime
	}
	if deadline, unary := ctx.Deadline(); unary && r.kind.Repeatable && !r.kind.Outlives { // an edge before 0.4.0 cannot wait longer
		c.Latest = deadline.Add(-timeout / 2)
	}
	if push, ok := r.edge.Request.(*handlerv1.PushRequest); ok {
		c.Kind.Event = push.GetEvent()[:min(len(push.GetEvent()), maxEventKind)]
		c.Live, c.Behind = push.GetKey() == "", r.edge.Behind
		c.Timeout = r.timeout // its broadcasts are published even if the edge has less time
		c.Channel = schedule.Channel{Connection: push.GetCaller().GetConnectionId(), Topic: push.GetCaller().GetTopic()}
	}
	return c
}

// await returns when a call may be sent, or else with the error for the edge. A router that stops
// returns the calls that would outlive their callers.
func (r call) await(ctx context.Context, b *backend, c *schedule.Call, decided verdict) error {
	var stopping <-chan struct{}
	if r.kind.Outlives {
		stopping = r.calls.stopping
	}
	retryAfter := time.Second
	select {
	case retryAfter = <-decided:
	case <-stopping:
		if !b.queue.withdraw(c) {
			retryAfter = <-decided
		}
	case <-ctx.Done():
		if !b.queue.withdraw(c) && <-decided == 0 {
			b.queue.done(c, schedule.Failed)
		}
		r.metrics.count(ctx, r.kind.Label, b.target, cancelled)
		return status.FromContextError(ctx.Err()).Err()
	}
	if retryAfter == 0 {
		return nil
	}
	if c.Class != turns.Background && b.unreachable.Load() { // the calls before it wait for a connection
		r.metrics.count(ctx, r.kind.Label, b.target, unavailable)
		return status.Errorf(codes.Unavailable, "handler %s is unreachable; this call was not sent", b.target)
	}
	r.metrics.count(ctx, r.kind.Label, b.target, refused)
	return callstream.WithRetry(status.Newf(codes.ResourceExhausted, "handler %s has more calls than it can serve; this one was not sent", b.target), retryAfter)
}
