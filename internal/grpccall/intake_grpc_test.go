package grpccall_test

import (
	"context"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/encoding/gzip"
	"google.golang.org/grpc/health"
	healthv1 "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/status"
	"google.golang.org/grpc/tap"
	"google.golang.org/grpc/test/bufconn"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/skein-mesh/skein/internal/grpccall"
	"github.com/skein-mesh/skein/internal/limits"
	"github.com/skein-mesh/skein/internal/testkit"
)

const (
	unary  = healthv1.Health_Check_FullMethodName
	stream = healthv1.Health_Watch_FullMethodName
	// handled is the result of a unary call that has reached the service, which knows no such name.
	handled = codes.NotFound
)

type client struct {
	*grpc.ClientConn

	written atomic.Int64
}

type countedConn struct {
	net.Conn

	written *atomic.Int64
}

func (c countedConn) Write(p []byte) (int, error) {
	c.written.Add(int64(len(p)))
	return c.Conn.Write(p)
}

func serve(t *testing.T, b *grpccall.Budget, options ...grpc.ServerOption) *client {
	t.Helper()
	register := func(r grpc.ServiceRegistrar) { healthv1.RegisterHealthServer(r, health.NewServer()) }
	return serveWith(t, b, register, options...)
}

func serveWith(t *testing.T, b *grpccall.Budget, register func(grpc.ServiceRegistrar), options ...grpc.ServerOption) *client {
	t.Helper()
	listener, c := bufconn.Listen(1<<16), new(client)
	server := grpc.NewServer(append([]grpc.ServerOption{b.Streams(), grpc.StaticStreamWindowSize(limits.Window)}, options...)...)
	register(b.Registrar(server))
	go server.Serve(listener)
	t.Cleanup(server.Stop)
	var err error
	c.ClientConn, err = grpc.NewClient("passthrough:///test", grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) {
			conn, err := listener.DialContext(ctx)
			return countedConn{conn, &c.written}, err
		}))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	return c
}

// send begins a call whose request has one string, and does not end the request.
func (c *client) send(t *testing.T, method, text string, options ...grpc.CallOption) grpc.ClientStream {
	t.Helper()
	call, err := c.NewStream(t.Context(), &grpc.StreamDesc{ClientStreams: true, ServerStreams: true}, method, options...)
	if err != nil {
		t.Fatal(err)
	}
	call.SendMsg(wrapperspb.Bytes([]byte(text))) // result has its error
	synctest.Wait()
	return call
}

func result(call grpc.ClientStream) codes.Code {
	call.CloseSend()
	return status.Code(call.RecvMsg(new(healthv1.HealthCheckResponse)))
}

func megabytes(n int) string { return strings.Repeat("x", n<<20) }

func TestCallsWaitUnreadOrAreRefused(t *testing.T) {
	for method, served := range map[string]codes.Code{unary: handled, stream: codes.OK} {
		testkit.Bubble(t, func(t *testing.T) {
			b := grpccall.NewBudget(memory)
			c, others := serve(t, b), fill(t, b)
			waiting := []grpc.ClientStream{c.send(t, method, megabytes(4)), c.send(t, method, megabytes(4))}
			if n := c.written.Load(); n > 3*limits.Window {
				t.Errorf("%s: the server has read %d bytes", method, n)
			}
			if large, small := result(c.send(t, method, megabytes(4))), result(c.send(t, method, "x")); large != codes.ResourceExhausted || small != served {
				t.Errorf("%s: a further large call got %s, and a small one %s", method, large, small)
			}
			others.Release()
			for _, call := range waiting {
				if got := result(call); got != served {
					t.Errorf("%s: got %s after waiting", method, got)
				}
			}
			fill(t, b) // also the open streams have returned their room
		})
	}
}

func TestOversizedRequestTellsRetryPoliciesToStop(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		call := serve(t, grpccall.NewBudget(memory)).send(t, unary, megabytes(17))
		code, pushback := result(call), strings.Join(call.Trailer().Get("grpc-retry-pushback-ms"), ",")
		if header, _ := call.Header(); code != codes.ResourceExhausted || pushback != "-1" || header != nil {
			t.Errorf("got %s, the header %v and the pushback %q, want only a trailer with the pushback -1", code, header, pushback)
		}
	})
}

func TestARequestIsReadBeforeItsRejection(t *testing.T) {
	stranger := grpc.InTapHandle(func(ctx context.Context, _ *tap.Info) (context.Context, error) {
		return grpccall.FromStranger(ctx), nil
	})
	denied := grpc.ChainStreamInterceptor(func(any, grpc.ServerStream, *grpc.StreamServerInfo, grpc.StreamHandler) error {
		return status.Error(codes.PermissionDenied, "no")
	})
	for _, want := range []struct {
		option grpc.ServerOption
		method string
		size   int
		code   codes.Code
	}{
		{grpc.EmptyServerOption{}, unary, 65, codes.ResourceExhausted},
		{grpc.EmptyServerOption{}, stream, 17, codes.ResourceExhausted},
		{stranger, unary, 4, codes.Unauthenticated},
		{denied, stream, 4, codes.PermissionDenied},
	} {
		testkit.Bubble(t, func(t *testing.T) {
			b := grpccall.NewBudget(memory)
			c, began := serve(t, b, want.option), time.Now()
			call := c.send(t, want.method, megabytes(want.size))
			fill(t, b) // it has taken no room
			code := result(call)
			if read := c.written.Load() >> 20; code != want.code || read != int64(want.size) || time.Since(began) > 0 {
				t.Errorf("got %s after %d MiB and %s, want %s after %d", code, read, time.Since(began), want.code, want.size)
			}
		})
	}
}

func TestOversizedRequestThatStallsIsRejectedBeforeItsDeadline(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		call, err := serve(t, grpccall.NewBudget(memory)).NewStream(ctx, &grpc.StreamDesc{ClientStreams: true}, unary)
		if err != nil {
			t.Fatal(err)
		}
		call.SendMsg(wrapperspb.String(megabytes(17))) // The request never ends.
		if got := status.Code(call.RecvMsg(new(healthv1.HealthCheckResponse))); got != codes.ResourceExhausted {
			t.Errorf("got %s, want ResourceExhausted", got)
		}
	})
}

func TestASmallWindowLetsMoreCallsWait(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		b := grpccall.NewBudget(memory)
		c, others := serve(t, b, b.SmallWindow()), fill(t, b)
		waiting := make([]grpc.ClientStream, 30)
		for i := range waiting {
			waiting[i] = c.send(t, unary, megabytes(1))
		}
		if n := c.written.Load(); n > memory/8 {
			t.Errorf("the server has read %d bytes", n)
		}
		others.Release()
		for _, call := range waiting {
			if got := result(call); got != handled {
				t.Errorf("got %s after waiting", got)
			}
		}
	})
}

// opaque is a server whose calls have no transport.
type opaque struct{ service *grpc.ServiceDesc }

func (o *opaque) RegisterService(service *grpc.ServiceDesc, _ any) { o.service = service }

func TestCallsWorkWithAnUnknownTransport(t *testing.T) {
	server, checks, decoded := new(opaque), health.NewServer(), false
	healthv1.RegisterHealthServer(grpccall.NewBudget(memory).Registrar(server), checks)
	_, err := server.service.Methods[0].Handler(checks, t.Context(), func(any) error { decoded = true; return nil }, nil)
	if err != nil || !decoded {
		t.Errorf("got %v; decoded: %t", err, decoded)
	}
}

func TestAStalledSenderYieldsOnlyToWaitingCalls(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		b := grpccall.NewBudget(memory)
		c := serve(t, b)
		slow, stalled := c.send(t, unary, megabytes(1)), c.send(t, unary, megabytes(1))
		time.Sleep(2*grpccall.ReadPatience + time.Second) // virtual time
		if got := result(slow); got != handled {
			t.Errorf("the slow call got %s", got)
		}
		fill(t, b)
		if got := result(stalled); got != codes.DeadlineExceeded {
			t.Errorf("the stalled call got %s", got)
		}
	})
}

func TestUnusualRequests(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		b := grpccall.NewBudget(memory)
		c, packed := serve(t, b), grpc.UseCompressor(gzip.Name)
		expect := func(name string, call grpc.ClientStream, want codes.Code) {
			if got := result(call); got != want {
				t.Errorf("%s: got %s, want %s", name, got, want)
			}
		}
		expect("empty", c.send(t, unary, ""), codes.OK)
		expect("not UTF-8", c.send(t, unary, "\xff"), codes.InvalidArgument)
		expect("too large", c.send(t, unary, megabytes(16)), codes.ResourceExhausted)
		expect("compressed", c.send(t, unary, megabytes(1), packed), handled)
		expect("too large when inflated", c.send(t, unary, megabytes(16), packed), codes.ResourceExhausted)
		twice := c.send(t, unary, "x")
		twice.SendMsg(wrapperspb.String("y"))
		expect("two requests", twice, codes.InvalidArgument)
		fill(t, b)
		expect("compressed, without room", c.send(t, unary, megabytes(1), packed), codes.ResourceExhausted)
	})
}

func TestLargeRequestsOfStrangersReachOnlyTheChecks(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		var checked atomic.Bool
		c := serve(t, nil,
			grpc.InTapHandle(func(ctx context.Context, _ *tap.Info) (context.Context, error) {
				return grpccall.FromStranger(ctx), nil
			}),
			grpc.UnaryInterceptor(func(ctx context.Context, req any, _ *grpc.UnaryServerInfo, next grpc.UnaryHandler) (any, error) {
				checked.Store(true)
				return next(ctx, req)
			}))
		if got := result(c.send(t, unary, megabytes(4))); got != codes.Unauthenticated || !checked.Load() {
			t.Errorf("got %s; checked: %t", got, checked.Load())
		}
	})
}
