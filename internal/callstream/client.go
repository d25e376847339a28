package callstream

import (
	"cmp"
	"context"
	"sync"
	"time"

	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/trace"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/skein-mesh/skein/internal/tracing"
	"github.com/skein-mesh/skein/pkg/telemetry"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
)

// unaryTime is how long a router without the stream gets unary calls, before the client tries again.
const unaryTime = 10 * time.Second

// Client calls one router. It opens a stream when a call finds none. All methods may be called
// concurrently.
type Client struct {
	// Static after construction.
	ctx         context.Context // of the streams
	cancel      context.CancelFunc
	conn        *grpc.ClientConn
	instruments tracing.Recorder
	running     sync.WaitGroup

	mu         sync.Mutex    // guards the fields below
	stream     *clientStream // the latest one; nil before the first
	unaryUntil time.Time
}

// NewClient takes over a connection. When ctx ends, all calls fail.
func NewClient(ctx context.Context, conn *grpc.ClientConn, tel *telemetry.Telemetry) *Client {
	ctx, cancel := context.WithCancel(ctx)
	return &Client{ctx: ctx, cancel: cancel, conn: conn, instruments: tracing.Calls(trace.SpanKindClient, tel)}
}

// Conn returns the connection, for other calls.
func (c *Client) Conn() *grpc.ClientConn { return c.conn }

// Close closes the connection. No call may be in progress.
func (c *Client) Close() {
	c.cancel()
	c.running.Wait()
	_ = c.conn.Close() // there is nothing to flush
}

// Do makes a call, and sets its response and receipt. ctx must have the deadline of the handler.
// The error is a gRPC status. sent is false if no handler has received the call, and another router
// may accept it.
func (c *Client) Do(ctx context.Context, call *Call) (sent bool, err error) {
	if KindOf(call.Method).streamed() {
		sent, err = c.streamed(ctx, call)
	} else {
		sent, err = c.unary(ctx, call)
	}
	switch status.Code(err) { //nolint:exhaustive // the other codes say nothing about that
	case codes.FailedPrecondition, codes.Unimplemented: // the router has other namespaces, or an earlier release
		return false, err
	}
	return sent, err
}

// streamed uses the stream if the router has one. A stream that has worked may be the one to an
// earlier process at the address, so the next one gets the calls that it has not sent.
func (c *Client) streamed(ctx context.Context, call *Call) (sent bool, err error) {
	for range 2 {
		s, began := c.current(), time.Now()
		if s == nil {
			return c.unary(ctx, call)
		}
		if err = s.await(ctx); status.Code(err) == codes.Unimplemented {
			c.useUnary()
			return c.unary(ctx, call)
		}
		if err != nil {
			c.instruments.End(c.instruments.Begin(ctx, call.Method, nil), time.Since(began), err)
			return false, err
		}
		if sent, err = c.over(ctx, s, call); sent || !s.hasEnded() {
			break
		}
	}
	return sent, err
}

// current returns the stream for a call, or nil if the router has none.
func (c *Client) current() *clientStream {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case c.stream != nil && !c.stream.hasEnded():
	case time.Now().Before(c.unaryUntil):
		return nil
	default:
		s := newClientStream()
		c.stream = s
		c.running.Go(func() { s.run(c.ctx, c.conn) })
	}
	return c.stream
}

func (c *Client) useUnary() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.unaryUntil = time.Now().Add(unaryTime)
}

// over makes a call over a stream that the router has accepted.
func (c *Client) over(ctx context.Context, s *clientStream, call *Call) (sent bool, err error) {
	began := time.Now()
	ctx = c.instruments.Begin(ctx, call.Method, s.address)
	defer func() { c.instruments.End(ctx, time.Since(began), err) }()
	courier := s.courier()
	request, err := courier.encode(call.Request)
	if err != nil {
		return true, err // no other router would get it either
	}
	m := &meshv1.HandlerCall{
		Method: call.Method, Request: request, Namespace: call.Namespace.Topics, HandlerDigest: []byte(call.Namespace.digest),
		Publish: call.Publish, PushKey: []byte(call.Key), WaitedUs: call.Waited.Microseconds(), Behind: int64(call.Behind),
	}
	propagation.TraceContext{}.Inject(ctx, carrier{m})
	r := s.exchange(ctx, m, courier)
	if r.GetFailure().GetPending() {
		return true, ErrPending
	}
	if f := r.GetFailure(); f != nil {
		code := cmp.Or(codes.Code(f.GetCode()), codes.Unknown) // a failure must never admit a client
		return !f.GetUnsent(), WithRetry(status.New(code, f.GetMessage()), time.Duration(f.GetRetryAfterUs())*time.Microsecond)
	}
	if err := courier.decode(r.GetResponse(), call.Response); err != nil {
		return true, status.Errorf(codes.Internal, "decode the response of the router: %v", err)
	}
	call.Receipt = Receipt{Owners: r.GetOwners(), Delivery: r.GetDelivery(), Failed: PublishFailure(r.GetPublishError())}
	return true, nil
}
