package handlers

import (
	"context"
	"errors"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/skein-mesh/skein/internal/callstream"
	"github.com/skein-mesh/skein/internal/turns"
	handlerv1 "github.com/skein-mesh/skein/proto/gen/skein/handler/v1"
	"github.com/skein-mesh/skein/services/router/internal/handlers/internal/webhook"
	"github.com/skein-mesh/skein/services/router/internal/schedule"
)

// call is one call of a proxy.
type call struct {
	*Proxy
	route
}

// response defines how to handle the response of a method. Both fields may be nil.
type response[Req, Resp any] struct {
	check  func(*Req, *Resp) error          // reports why a response is invalid
	reject func(*handlerv1.Rejection) *Resp // returns the response that means a rejection
}

// forward calls the backend of a route when the scheduler allows it. The call ends at the timeout
// of the route or at the deadline of ctx, whichever is earlier.
func forward[Req, Resp any](
	ctx context.Context, r call, req *Req,
	invoke func(client, context.Context, *Req, ...grpc.CallOption) (*Resp, error),
	handle response[Req, Resp],
) (*Resp, error) {
	if r.target == "" {
		r.metrics.count(ctx, r.method, "", unconfigured)
		return nil, status.Errorf(codes.FailedPrecondition,
			"this router has no %s; configure the same namespaces for routers and edges", r.missing)
	}
	if !r.calls.enter() {
		return nil, callstream.ErrStopping
	}
	defer r.calls.leave()
	b, release := r.backends.hold(r.target)
	defer release()
	conn, err := b.connection()
	if err != nil {
		outcome := outcomeOf(ctx, err)
		r.metrics.count(ctx, r.method, b.target, outcome)
		b.health.called(ctx, outcome, err)
		return nil, err
	}
	ticket := r.describe(ctx, req)
	ctx, err = r.await(ctx, b, ticket)
	if err != nil {
		return nil, err
	}
	counted := r.metrics.begin(r.method, b.target)
	granted := min(time.Until(ticket.Deadline), r.timeout)
	within, cancel := context.WithTimeout(ctx, granted)
	defer cancel()
	sent, attempts := time.Now(), &resending{ClientConnInterface: conn, timeout: r.timeout, unsent: &b.unreachable}
	resp, err := invoke(client{handlerv1.NewChannelHandlerClient(attempts), handlerv1.NewEventServiceClient(conn)}, within, req)
	if r := rejectionOf(err); r != nil && handle.reject != nil {
		resp, err = handle.reject(r), nil
	}
	if err == nil && handle.check != nil {
		err = handle.check(req, resp)
	}
	outcome, asked, took := outcomeOf(ctx, err), callstream.RetryAfter(err), time.Since(sent)
	load := outcome.load(err)
	if attempts.resent || outcome == timeout && took < granted/2 { // not the time of the work
		load = schedule.Failed
	}
	retryAfter := b.queue.done(ticket, load, asked)
	r.metrics.end(ctx, counted, outcome, took)
	b.health.called(ctx, outcome, err)
	if (outcome == crashed || outcome == invalidResponse) && handle.reject != nil { // no client waits for the other methods
		b.health.crashed(err)
	}
	if outcome != overloaded {
		retryAfter = asked
	}
	if err != nil && outcome != skipped {
		return nil, outcome.explain(b.target, err, retryAfter)
	}
	return resp, nil
}

const (
	// callOverhead is the memory of a call beside its request: a goroutine and its contexts, in bytes.
	callOverhead = 8 << 10
	// maxEventKind is how many bytes of the name of an event distinguish kinds of pushes.
	maxEventKind = 64
)

// describe returns what the scheduler knows about a request.
func (r call) describe(ctx context.Context, req any) *schedule.Call {
	c := &schedule.Call{Class: turns.Background, Kind: r.method + " " + r.topics, Timeout: r.timeout, Deadline: time.Now().Add(r.timeout)}
	if deadline, ok := ctx.Deadline(); ok && deadline.Before(c.Deadline) {
		c.Deadline = deadline
	}
	message, _ := req.(proto.Message)
	c.Bytes = callOverhead + proto.Size(message)
	claim := r.routes().settings.TenantClaim
	switch req := req.(type) {
	case *handlerv1.PushRequest:
		c.Class, c.Caller = turns.Push, turns.CallerOf(req.GetCaller(), claim)
		c.Kind += " " + req.GetEvent()[:min(len(req.GetEvent()), maxEventKind)]
	case *handlerv1.JoinRequest:
		c.Class, c.Caller = turns.Join, turns.CallerOf(req.GetCaller(), claim)
	case *handlerv1.ConnectRequest:
		c.Class, c.Caller = turns.Connect, turns.CallerOf(req, claim)
	case *handlerv1.CheckOriginRequest:
		c.Class = turns.Connect
	case *handlerv1.LeaveRequest:
		c.Caller, c.Deadline = turns.CallerOf(req.GetCaller(), claim), time.Now().Add(callstream.LeaveWait+r.timeout/2)
	}
	return c
}

// await returns the context for a call as soon as it may be sent, or else the error for the edge.
//
// A leave call outlasts its caller while it waits, because edges before 0.4.0 give it up after the
// timeout of its namespace. A router that stops returns it to the edge.
func (r call) await(ctx context.Context, b *backend, c *schedule.Call) (context.Context, error) {
	decided := b.queue.submit(c)
	var stopping <-chan struct{}
	if len(decided) == 0 && r.method == leaveMethod {
		ctx, stopping = context.WithoutCancel(ctx), r.calls.stopping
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
			b.queue.done(c, schedule.Failed, 0)
		}
		r.metrics.count(ctx, r.method, b.target, cancelled)
		return nil, status.FromContextError(ctx.Err()).Err()
	}
	if retryAfter == 0 {
		return ctx, nil
	}
	if c.Class != turns.Background && b.unreachable.Load() { // the calls before it wait for a connection
		r.metrics.count(ctx, r.method, b.target, unavailable)
		return nil, status.Errorf(codes.Unavailable, "handler %s is unreachable; this call was not sent", b.target)
	}
	r.metrics.count(ctx, r.method, b.target, refused)
	return nil, callstream.WithRetry(status.Newf(codes.ResourceExhausted, "handler %s has more calls than it can serve; this one was not sent", b.target), retryAfter)
}

// load returns what the outcome of a call says about the load of its backend.
func (o outcome) load(err error) schedule.Outcome {
	switch {
	case o == answered:
		return schedule.Answered
	case o == timeout:
		return schedule.TimedOut
	case o == cancelled:
		return schedule.Abandoned
	case o == overloaded, o == unavailable && !errors.As(err, new(webhook.UnsentError)):
		return schedule.Busy
	}
	return schedule.Failed
}
