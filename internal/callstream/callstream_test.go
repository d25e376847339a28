package callstream

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/grpc/test/bufconn"
	"google.golang.org/protobuf/proto"

	"github.com/skein-mesh/skein/internal/limits"
	"github.com/skein-mesh/skein/internal/pump"
	"github.com/skein-mesh/skein/internal/rpc"
	"github.com/skein-mesh/skein/internal/telemetry"
	"github.com/skein-mesh/skein/internal/testkit"
	"github.com/skein-mesh/skein/pkg/channel"
	handlerv1 "github.com/skein-mesh/skein/proto/gen/skein/handler/v1"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
	payloadv1 "github.com/skein-mesh/skein/proto/gen/skein/payload/v1"
)

// router serves pushes with a function. The response repeats the ref as its assigns.
type router struct {
	serve    func(ctx context.Context, c *Call, publishing func()) error
	stopping chan struct{}
	server   *grpc.Server
	calls    atomic.Int64
}

func (r *router) Serve(ctx context.Context, c *Call, publishing func()) error {
	r.calls.Add(1)
	push, _ := c.Request.(*handlerv1.PushRequest)
	c.Response = &handlerv1.PushResponse{Assigns: push.GetRef()}
	if r.serve == nil {
		return nil
	}
	return r.serve(ctx, c, publishing)
}

func (r *router) Stopping() <-chan struct{} { return r.stopping }

// world has a client and the address of its router, in virtual time.
type world struct {
	*Client

	t        *testing.T
	inMemory bool // the router is in the same process
	pipes    pump.Bypass
	listener atomic.Pointer[bufconn.Listener]
	delay    atomic.Int64 // of each read of the client
	perByte  atomic.Int64 // time that each byte takes, in both directions
	silent   atomic.Bool  // nothing reaches the client
}

func inWorld(t *testing.T, test func(t *testing.T, w *world)) {
	t.Helper()
	new(world).run(t, test)
}

// eachCourier runs a test as in a fleet, and as within one process.
func eachCourier(t *testing.T, test func(t *testing.T, w *world)) {
	t.Helper()
	t.Run("stream", func(t *testing.T) { inWorld(t, test) })
	t.Run("memory", func(t *testing.T) { (&world{inMemory: true}).run(t, test) })
}

func (w *world) run(t *testing.T, test func(t *testing.T, w *world)) {
	t.Helper()
	testkit.Bubble(t, func(t *testing.T) {
		w.t = t
		var transport grpc.DialOption = grpc.EmptyDialOption{}
		if w.inMemory {
			transport = w.pipes.DialOption()
		}
		conn, err := rpc.Dial("passthrough:///router", transport, grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) {
			c, err := w.listener.Load().DialContext(ctx)
			return slowConn{c, w}, err
		}))
		if err != nil {
			t.Fatal(err)
		}
		w.Client = NewClient(t.Context(), conn, telemetry.Nop())
		defer w.Close()
		test(t, w)
	})
}

type slowConn struct {
	net.Conn

	w *world
}

func (c slowConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	for err == nil && c.w.silent.Load() {
		n, err = c.Conn.Read(p)
	}
	time.Sleep(time.Duration(c.w.delay.Load() + int64(n)*c.w.perByte.Load())) // virtual time
	return n, err
}

func (c slowConn) Write(p []byte) (int, error) {
	time.Sleep(time.Duration(int64(len(p)) * c.w.perByte.Load())) // virtual time
	return c.Conn.Write(p)
}

// start starts a router at the address.
func (w *world) start(serve func(context.Context, *Call, func()) error) *router {
	r := &router{serve: serve, stopping: make(chan struct{}), server: rpc.NewServer(telemetry.Nop(), slog.New(slog.DiscardHandler))}
	meshv1.RegisterHandlerCallServiceServer(r.server, NewServer(r, telemetry.Nop()))
	l := bufconn.Listen(64 << 10)
	w.listener.Store(l)
	go r.server.Serve(w.pipes.Listen(l))
	w.t.Cleanup(r.server.Stop)
	return r
}

const timeout = 5 * time.Second

type outcome struct {
	call *Call
	sent bool
	err  error
	took time.Duration
}

func (w *world) do(ctx context.Context, call *Call) outcome {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	began := time.Now()
	sent, err := w.Do(ctx, call)
	return outcome{call, sent, err, time.Since(began)}
}

func pushOf(ref string) *Call {
	return &Call{
		Method: handlerv1.ChannelHandler_Push_FullMethodName, Request: &handlerv1.PushRequest{Ref: ref}, Response: &handlerv1.PushResponse{},
		Terms: Terms{Key: "\xffkey", Namespace: NewNamespace("room:*", "chat:1")},
	}
}

func (w *world) push(ref string) outcome {
	o := w.do(w.t.Context(), pushOf(ref))
	if got := o.call.Response.(*handlerv1.PushResponse).GetAssigns(); o.err == nil && got != ref {
		w.t.Errorf("the call %.20q got the response %.20q", ref, got)
	}
	return o
}

func (w *world) expect(o outcome, code codes.Code, took time.Duration) {
	w.t.Helper()
	if status.Code(o.err) != code || o.took != took {
		w.t.Errorf("got %v after %s, want %s after %s", o.err, o.took, code, took)
	}
}

func sleeps(d time.Duration) func(context.Context, *Call, func()) error {
	return func(ctx context.Context, _ *Call, _ func()) error {
		select {
		case <-time.After(d):
			return nil
		case <-ctx.Done():
			return status.FromContextError(ctx.Err()).Err()
		}
	}
}

func TestTermsAndReceiptArrive(t *testing.T) {
	eachCourier(t, func(t *testing.T, w *world) {
		w.start(func(_ context.Context, c *Call, _ func()) error {
			if c.Terms != pushOf("").Terms || !c.Namespace.Calls("chat:1") || c.Timeout != timeout {
				t.Errorf("got %+v with %s", c.Terms, c.Timeout)
			}
			c.Receipt = Receipt{Owners: []string{"a", "b"}, Failed: channel.ErrHistoryBytes}
			return nil
		})
		o := w.push("1")
		w.expect(o, codes.OK, 0)
		if got := o.call.Receipt; fmt.Sprint(got.Owners) != "[a b]" || !errors.Is(got.Failed, channel.ErrHistoryBytes) {
			t.Errorf("got %+v", got)
		}
	})
}

func TestRefusalKeepsItsTime(t *testing.T) {
	eachCourier(t, func(t *testing.T, w *world) {
		w.start(func(context.Context, *Call, func()) error {
			return WithRetry(status.New(codes.ResourceExhausted, "busy"), 7*time.Second)
		})
		if o := w.push("1"); status.Code(o.err) != codes.ResourceExhausted || RetryAfter(o.err) != 7*time.Second || !o.sent {
			t.Errorf("got %+v", o)
		}
	})
}

func TestAnEarlyFailureReachesTheEdgeWhileTheCallContinues(t *testing.T) {
	eachCourier(t, func(t *testing.T, w *world) {
		w.start(func(ctx context.Context, c *Call, _ func()) error {
			c.FailEarly(ctx, ErrPending)
			return sleeps(timeout/2)(ctx, c, nil)
		})
		o := w.push("1")
		w.expect(o, codes.DeadlineExceeded, 0)
		if !errors.Is(o.err, ErrPending) {
			t.Errorf("got %v, want %v", o.err, ErrPending)
		}
	})
}

func TestOnlyPublishesMayExceedTheDeadline(t *testing.T) {
	eachCourier(t, func(_ *testing.T, w *world) {
		w.start(func(ctx context.Context, c *Call, publishing func()) error {
			took, _ := time.ParseDuration(c.Request.(*handlerv1.PushRequest).GetRef())
			if took > 0 {
				publishing()
			}
			return sleeps(took.Abs())(ctx, c, nil)
		})
		w.expect(w.push("-9s"), codes.DeadlineExceeded, timeout)
		w.expect(w.push("9s"), codes.OK, 9*time.Second)
		w.expect(w.push("1h"), codes.DeadlineExceeded, timeout+ExtraTime)
	})
}

func TestTheTimeoutBeginsAgainAfterAWait(t *testing.T) {
	eachCourier(t, func(t *testing.T, w *world) {
		w.start(func(ctx context.Context, c *Call, extend func()) error {
			time.Sleep(c.Waited) // virtual time
			extend()
			return sleeps(time.Hour)(ctx, c, nil)
		})
		call := pushOf("1")
		call.Waited = 4 * time.Second
		w.expect(w.do(t.Context(), call), codes.DeadlineExceeded, call.Waited+timeout+ExtraTime)
	})
}

func TestCancellationReachesTheRouter(t *testing.T) {
	eachCourier(t, func(t *testing.T, w *world) {
		ended := make(chan error)
		w.start(func(ctx context.Context, _ *Call, _ func()) error {
			<-ctx.Done()
			ended <- ctx.Err()
			return ctx.Err()
		})
		ctx, cancel := context.WithCancel(t.Context())
		time.AfterFunc(time.Second, cancel)
		join := &Call{Method: Join.Method, Request: &handlerv1.JoinRequest{}, Response: &handlerv1.JoinResponse{}}
		w.expect(w.do(ctx, join), codes.Canceled, time.Second)
		if err := <-ended; !errors.Is(err, context.Canceled) {
			t.Errorf("the router got %v", err)
		}
	})
}

// Calls begin before, during and after the stop, and some of them cross the last message.
func TestPlannedStopLeavesNoCallInDoubt(t *testing.T) {
	eachCourier(t, func(t *testing.T, w *world) {
		r := w.start(sleeps(100 * time.Millisecond))
		w.delay.Store(int64(5 * time.Millisecond))
		time.AfterFunc(300*time.Millisecond, func() {
			close(r.stopping)
			r.server.GracefulStop()
		})
		var calls sync.WaitGroup
		var succeeded, unsent atomic.Int64
		for i := range 600 {
			calls.Go(func() {
				switch o := w.push(fmt.Sprint(i)); {
				case o.err == nil:
					succeeded.Add(1)
				case !o.sent && status.Code(o.err) == codes.Unavailable:
					unsent.Add(1)
				default:
					t.Errorf("call %d is in doubt: %v", i, o.err)
				}
			})
			time.Sleep(time.Millisecond) // virtual time
		}
		calls.Wait()
		if succeeded.Load() != r.calls.Load() || succeeded.Load() < 290 || unsent.Load() < 290 {
			t.Errorf("the router has served %d calls, %d have succeeded, and %d were not sent", r.calls.Load(), succeeded.Load(), unsent.Load())
		}
	})
}

func TestCallsOfACrashedRouterAreNotRepeated(t *testing.T) {
	eachCourier(t, func(t *testing.T, w *world) {
		first := w.start(sleeps(time.Hour))
		second := make(chan *router, 1)
		time.AfterFunc(time.Second, func() {
			second <- w.start(nil)
			first.server.Stop()
		})
		o := w.push("1")
		w.expect(o, codes.Unavailable, time.Second)
		time.Sleep(time.Second) // virtual time
		w.expect(w.push("2"), codes.OK, 0)
		if calls := (<-second).calls.Load(); !o.sent || calls != 1 {
			t.Errorf("sent is %v, and the next router has %d calls", o.sent, calls)
		}
	})
}

// The router cancels these calls, but no caller has asked for that.
func TestCallsOfABrokenStreamAreUnavailable(t *testing.T) {
	eachCourier(t, func(t *testing.T, w *world) {
		time.AfterFunc(time.Second, w.start(sleeps(time.Hour)).server.Stop)
		var calls sync.WaitGroup
		for range 100 {
			calls.Go(func() { w.expect(w.push("1"), codes.Unavailable, time.Second) })
		}
		calls.Wait()
	})
}

func TestSilentRouterGetsNoFurtherCalls(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		r := w.start(nil)
		w.expect(w.push("1"), codes.OK, 0)
		w.silent.Store(true)
		uncertain := w.push("2")
		w.expect(uncertain, codes.DeadlineExceeded, timeout)
		time.Sleep(8 * time.Second) // virtual time, until the keepalive has closed the connection
		next := w.push("3")
		if status.Code(next.err) != codes.Unavailable || !uncertain.sent || next.sent || r.calls.Load() != 2 {
			t.Errorf("got %+v and %+v after %d calls", uncertain, next, r.calls.Load())
		}
		w.silent.Store(false)
		time.Sleep(time.Minute) // virtual time
		w.expect(w.push("4"), codes.OK, 0)
	})
}

func TestRouterMustAcceptTheStreamInTime(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		r := w.start(nil)
		// This opens the connection without a stream.
		err := w.Conn().Invoke(t.Context(), History.Method, &meshv1.ReadHistoryRequest{}, &meshv1.ReadHistoryResponse{})
		if status.Code(err) != codes.Unimplemented {
			t.Fatal(err)
		}
		w.silent.Store(true)
		o := w.push("1")
		w.expect(o, codes.Unavailable, pump.IdleTimeout)
		if o.sent || r.calls.Load() != 0 {
			t.Errorf("got %+v after %d calls", o, r.calls.Load())
		}
	})
}

func TestSlowNetworkFailsNoCall(t *testing.T) {
	eachCourier(t, func(t *testing.T, w *world) {
		w.start(sleeps(20 * time.Second))
		w.perByte.Store(2000) // each direction of the large call takes 17 s
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		var calls sync.WaitGroup
		for _, size := range []int{1, 8 << 20} {
			calls.Go(func() {
				call := pushOf(strings.Repeat("x", size))
				if _, err := w.Do(ctx, call); err != nil || len(call.Response.(*handlerv1.PushResponse).GetAssigns()) != size {
					t.Errorf("the call of %d bytes got %v", size, err)
				}
			})
		}
		calls.Wait()
		w.perByte.Store(0)
	})
}

func TestSmallCallsPassLargeOnes(t *testing.T) {
	eachCourier(t, func(t *testing.T, w *world) {
		w.start(nil)
		w.perByte.Store(20) // a megabyte takes 20 ms
		var calls sync.WaitGroup
		for range 40 {
			calls.Go(func() {
				if o := w.push(strings.Repeat("x", 1<<20)); o.err != nil {
					t.Error(o.err)
				}
			})
		}
		time.Sleep(100 * time.Millisecond) // virtual time
		if o := w.push("small"); o.err != nil || o.took > 150*time.Millisecond {
			t.Errorf("got %v after %s", o.err, o.took)
		}
		calls.Wait()
	})
}

func TestBadCallFailsAlone(t *testing.T) {
	responses := map[string]string{"not UTF-8": "\xff", "too large": strings.Repeat("x", limits.Request)}
	headers := make([]*handlerv1.Header, 2*limits.Elements)
	for name, tc := range map[string]struct {
		request proto.Message
		want    codes.Code
	}{
		"request is not UTF-8":  {&handlerv1.PushRequest{Event: "\xff"}, codes.Internal},
		"request is too large":  {&handlerv1.PushRequest{Event: responses["too large"]}, codes.ResourceExhausted},
		"too many elements":     {&handlerv1.ConnectRequest{Info: &handlerv1.ConnectInfo{XHeaders: headers}}, codes.InvalidArgument},
		"response is not UTF-8": {&handlerv1.PushRequest{Event: "not UTF-8"}, codes.Internal},
		"response is too large": {&handlerv1.PushRequest{Event: "too large"}, codes.ResourceExhausted},
		"error is not UTF-8":    {&handlerv1.PushRequest{Event: "error"}, codes.Aborted},
	} {
		t.Run(name, func(t *testing.T) {
			eachCourier(t, func(t *testing.T, w *world) {
				w.start(func(ctx context.Context, c *Call, _ func()) error {
					switch event := c.Request.(*handlerv1.PushRequest).GetEvent(); event {
					case "":
						return sleeps(time.Second)(ctx, c, nil)
					case "error":
						return status.Error(codes.Aborted, "\xff")
					default:
						c.Response = &handlerv1.PushResponse{Assigns: responses[event]}
						return nil
					}
				})
				other := make(chan outcome)
				go func() { other <- w.push("1") }()
				time.Sleep(time.Millisecond) // virtual time
				bad := pushOf("")
				bad.Request = tc.request
				if _, connects := tc.request.(*handlerv1.ConnectRequest); connects {
					bad.Method = handlerv1.ChannelHandler_Connect_FullMethodName
				}
				want := tc.want
				if w.inMemory && want == codes.Internal { // nothing is encoded; text is checked where it enters the process
					want = codes.OK
				}
				w.expect(w.do(t.Context(), bad), want, 0)
				w.expect(<-other, codes.OK, time.Second)
			})
		})
	}
}

func TestRouterOwnsABinaryPayload(t *testing.T) {
	eachCourier(t, func(t *testing.T, w *world) {
		w.start(func(_ context.Context, c *Call, _ func()) error {
			clear(c.Request.(*handlerv1.PushRequest).GetPayload().GetBinary())
			return nil
		})
		call, data := pushOf("1"), []byte("bytes")
		call.Request.(*handlerv1.PushRequest).Payload = &payloadv1.Payload{Kind: &payloadv1.Payload_Binary{Binary: data}}
		w.expect(w.do(t.Context(), call), codes.OK, 0)
		if string(data) != "bytes" {
			t.Errorf("the edge now has %q", data)
		}
	})
}
