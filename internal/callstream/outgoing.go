package callstream

import (
	"cmp"
	"context"
	"time"

	"go.opentelemetry.io/otel/propagation"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"

	"github.com/skein-mesh/skein/internal/proc"
	"github.com/skein-mesh/skein/internal/rpc"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
)

// outgoing is a call at the edge, from [Client.Start] until it is done. No goroutine waits for its result. Each step
// passes the call on as its last use of it, so the call has one owner at a time, and needs no lock:
//   - begin selects the stream, and leaves any waiting to sendWhenAccepted or sendUnary.
//   - send passes the call to the stream, which returns it with exactly one result.
//   - finish reads that result, and ends the call or begins again.
type outgoing struct {
	*Call

	// Static after construction.
	kind   *Kind
	client *Client
	ctx    context.Context
	done   func(sent bool, err error)

	// These describe the current attempt.
	retried bool // an earlier stream has ended without sending the call
	stream  *clientStream
	courier edgeCourier
	span    context.Context
	began   time.Time
}

func (o *outgoing) begin() {
	o.began = time.Now()
	o.stream = o.client.current()

	wanted := o.ctx.Err() == nil && o.began.Before(o.Deadline)
	switch {
	case o.kind == History && !o.stream.takesRead(o.Call):
		go o.sendUnary()
	case wanted && isClosed(o.stream.accepted):
		o.send()
	default:
		go o.sendWhenAccepted()
	}
}

// sendUnary reads a history without the stream.
func (o *outgoing) sendUnary() {
	proc.GrowStack()
	var router peer.Peer
	ctx, cancel := context.WithDeadline(o.ctx, o.Deadline)
	err := o.client.conn.Invoke(ctx, o.Method, o.Request, o.Response, grpc.Peer(&router))
	cancel()

	reachedRouter := router.Addr != nil && !rpc.OtherCluster(err)
	o.end(reachedRouter || status.Code(err) != codes.Unavailable, err)
}

func (o *outgoing) sendWhenAccepted() {
	ctx, cancel := context.WithDeadline(o.ctx, o.Deadline)
	err := o.stream.await(ctx)
	cancel()

	if err != nil {
		span := o.client.instruments.Begin(o.ctx, o.Method, nil)
		o.client.instruments.End(span, time.Since(o.began), err)
		o.end(false, err)
		return
	}

	o.began = time.Now()
	o.send()
}

// send uses a stream that the router has accepted.
func (o *outgoing) send() {
	o.span = o.client.instruments.Begin(o.ctx, o.Method, o.stream.address)
	o.courier = o.stream.courier(o.kind, o.Request)
	request, err := o.courier.encode(o.Request)
	if err != nil {
		o.receive(failed(err, false)) // no other router would get it either
		return
	}

	m := &meshv1.HandlerCall{
		Method: o.Method, Request: request,
		Namespace: o.Namespace.Topics, HandlerDigest: []byte(o.Namespace.digest),
		PushKey:  []byte(o.Key),
		WaitedUs: o.Waited.Microseconds(),
	}
	propagation.TraceContext{}.Inject(o.span, carrier{m})
	o.stream.start(o, m)
}

// receive takes the result of an attempt, and usually finishes the call in a new goroutine: a join or a large response
// would delay the results behind it, and a failure can arise under a lock, or within [Client.Start]. Two successes
// need no new goroutine. After a small push, little more than the reply is left, because the router has published the
// broadcasts. The read of a history in the same process already has a goroutine to itself, at the router.
func (o *outgoing) receive(r *meshv1.HandlerResult) {
	littleWork := o.kind == Push && r.GetFailure() == nil && len(r.GetResponse()) <= largeItem
	localRead := o.kind == History && o.stream.pipe != nil && r.GetFailure() == nil
	if littleWork || localRead {
		o.finish(r)
		return
	}

	go func() {
		proc.GrowStack()
		o.finish(r)
	}()
}

func (o *outgoing) finish(r *meshv1.HandlerResult) {
	sent, err := o.read(r)
	o.client.instruments.End(o.span, time.Since(o.began), err)

	// A router that stops refuses the calls on its streams, but may have to serve its histories for longer.
	if !sent && o.kind == History {
		o.began = time.Now()
		o.sendUnary()
		return
	}

	// The stream may have led to an earlier process at this address, so an unsent call gets one attempt on a new one.
	if !sent && !o.retried && o.stream.hasEnded() {
		o.retried = true
		o.begin()
		return
	}
	o.end(sent, err)
}

// read sets the response and the receipt of the call, or returns its failure.
func (o *outgoing) read(r *meshv1.HandlerResult) (sent bool, _ error) {
	if r.GetFailure().GetPending() {
		return true, ErrPending
	}
	if f := r.GetFailure(); f != nil {
		code := cmp.Or(codes.Code(f.GetCode()), codes.Unknown) // a failure must never admit a client
		retryAfter := time.Duration(f.GetRetryAfterUs()) * time.Microsecond
		return !f.GetUnsent(), WithRetry(status.New(code, f.GetMessage()), retryAfter)
	}

	response, err := o.courier.decode(r.GetResponse(), o.Response)
	if err != nil {
		return true, status.Errorf(codes.Internal, "decode the response of the router: %v", err)
	}
	o.Response = response
	o.Receipt = Receipt{Owners: r.GetOwners(), Delivery: r.GetDelivery(), Failed: PublishFailure(r.GetPublishError())}
	return true, nil
}

// end reports the outcome to the caller of [Client.Start]. If sent is false, another router may take the call.
func (o *outgoing) end(sent bool, err error) {
	switch status.Code(err) { //nolint:exhaustive // the other codes leave sent as it is
	case codes.FailedPrecondition, codes.Unimplemented: // the router has other namespaces, or lacks the method
		sent = false
	}
	o.done(sent, err)
}
