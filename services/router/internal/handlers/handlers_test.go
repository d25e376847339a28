package handlers

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"go.opentelemetry.io/otel/trace"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/health"
	healthv1 "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/skein-mesh/skein/internal/namespace"
	handlerv1 "github.com/skein-mesh/skein/proto/gen/skein/handler/v1"
	payloadv1 "github.com/skein-mesh/skein/proto/gen/skein/payload/v1"
)

func TestNamespaceSelectsBackend(t *testing.T) {
	all := append(chat("passthrough:///chat:1"), namespace.Namespace{Topics: "room:vip", Handler: "passthrough:///vip:1"}, namespace.Namespace{Topics: "*"})
	inWorld(t, 8, all, func(t *testing.T, w *world) {
		requests := make(chan *handlerv1.JoinRequest, 1)
		joinResponse := &handlerv1.JoinResponse{
			Rejection: &handlerv1.Rejection{}, Reply: jsonOf(`{"a": 1}`), Assigns: `{}`,
			Pushes: []*handlerv1.Event{{Name: "hello"}}, Presence: &handlerv1.Presence{Key: "ann", Meta: `{"x":1}`},
		}
		backend, vip, connect := &fake{join: func(r *handlerv1.JoinRequest) *handlerv1.JoinResponse { requests <- r; return joinResponse }}, &fake{}, &fake{}
		w.serve("chat:1", backend)
		w.serve("vip:1", vip)
		w.serve("connect:1", connect)
		req := &handlerv1.JoinRequest{Caller: caller("room:1"), Params: &payloadv1.Payload{Kind: &payloadv1.Payload_Binary{Binary: []byte{1}}}}
		resp, err := w.edgeJoin(t.Context(), req)
		if err != nil || !proto.Equal(resp, joinResponse) || !proto.Equal(<-requests, req) {
			t.Errorf("got %v, %v", resp, err)
		}
		for _, method := range methods {
			w.expect(w.call(t.Context(), method, "room:vip"), codes.OK)
		}
		if vip.count("join") != 1 || vip.count("push") != 1 || vip.count("leave") != 1 || vip.count("connect") != 0 {
			t.Errorf("calls to vip: %v", vip.calls)
		}
		if connect.count("connect") != 1 || connect.count("check_origin") != 1 || connect.count("join") != 0 {
			t.Errorf("calls to connect: %v", connect.calls)
		}
		err = w.call(t.Context(), "push", "lobby\n")
		w.expect(err, codes.FailedPrecondition)
		if !strings.Contains(err.Error(), `topic "lobby\n"; configure the same namespaces`) {
			t.Error(err)
		}
		calls, inFlight := w.outcomes()
		want := map[string]int64{
			"join answered": 2, "push answered": 1, "leave answered": 1, "connect answered": 1, "check_origin answered": 1, "push unconfigured": 1,
		}
		if !maps.Equal(calls, want) || inFlight != 0 {
			t.Errorf("counted %v, %d in flight", calls, inFlight)
		}
	})
}

func TestOnlyLeaveIsOptionalOverGRPC(t *testing.T) {
	inWorld(t, 8, chat("passthrough:///chat:1"), func(t *testing.T, w *world) {
		w.serve("chat:1", &fake{before: func(context.Context, string) error { return status.Error(codes.Unimplemented, "unknown method") }})
		w.expect(w.call(t.Context(), "leave", "room:1"), codes.OK)
		w.expect(w.call(t.Context(), "join", "room:1"), codes.Internal)
		if calls, _ := w.outcomes(); !maps.Equal(calls, map[string]int64{"leave answered": 1, "join crashed": 1}) {
			t.Errorf("counted %v", calls)
		}
	})
}

func TestTimeouts(t *testing.T) {
	inWorld(t, 8, chat("passthrough:///chat:1"), func(t *testing.T, w *world) {
		w.serve("chat:1", &fake{before: stuck})
		w.serve("connect:1", &fake{before: stuck})
		took := func(ctx context.Context, method string, want time.Duration) {
			t.Helper()
			began := time.Now()
			w.expect(w.call(ctx, method, "room:1"), codes.DeadlineExceeded)
			if got := time.Since(began); got != want {
				t.Errorf("%s took %s, want %s", method, got, want)
			}
		}
		took(t.Context(), "join", 2*time.Second)
		took(t.Context(), "connect", time.Second)
		ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
		defer cancel()
		took(ctx, "check_origin", time.Millisecond)
		ctx, cancel = context.WithCancel(t.Context())
		time.AfterFunc(time.Millisecond, cancel)
		took(ctx, "leave", 2*time.Second) // it keeps its place although its caller has left
		ctx, cancel = context.WithCancel(t.Context())
		time.AfterFunc(time.Millisecond, cancel)
		time.AfterFunc(time.Second, w.Finish)
		w.expect(w.call(ctx, "join", "room:1"), codes.Canceled) // but it delays no stop
		calls, _ := w.outcomes()
		if want := map[string]int64{"join timeout": 1, "connect timeout": 1, "check_origin timeout": 1, "leave timeout": 1, "join cancelled": 1}; !maps.Equal(calls, want) {
			t.Errorf("counted %v", calls)
		}
	})
}

func TestUnreachableBackend(t *testing.T) {
	inWorld(t, 8, chat("passthrough:///chat:1"), func(t *testing.T, w *world) {
		began := time.Now()
		for _, method := range methods {
			w.expect(w.call(t.Context(), method, "room:1"), codes.Unavailable)
		}
		if got := time.Since(began); got > 5*time.Second {
			t.Errorf("took %s", got)
		}
		w.serve("chat:1", &fake{})
		time.Sleep(3 * time.Second) // virtual time
		w.expect(w.call(t.Context(), "push", "room:1"), codes.OK)
	})
}

func TestAllMethodsExceptPushAreRetried(t *testing.T) {
	inWorld(t, 8, chat("passthrough:///chat:1"), func(t *testing.T, w *world) {
		failures := map[string]int{}
		f := &fake{before: func(_ context.Context, method string) error {
			if failures[method]--; failures[method] >= 0 {
				return status.Error(codes.Unavailable, "try again")
			}
			return nil
		}}
		w.serve("chat:1", f)
		w.serve("connect:1", f)
		for _, method := range methods {
			failures[method] = 2
			err := w.call(t.Context(), method, "room:1")
			attempts, code := 3, codes.OK
			if method == "push" {
				attempts, code = 1, codes.Unavailable
			}
			w.expect(err, code)
			if f.count(method) != attempts {
				t.Errorf("%s was tried %d times", method, f.count(method))
			}
		}
		failures["join"] = 10
		w.expect(w.call(t.Context(), "join", "room:1"), codes.Unavailable)
		if got := f.count("join"); got != 6 {
			t.Errorf("a join was tried %d times", got-3)
		}
	})
}

func TestRetriesStopWhenMostCallsFail(t *testing.T) {
	inWorld(t, 8, chat("passthrough:///chat:1"), func(t *testing.T, w *world) {
		f := &fake{before: func(context.Context, string) error { return status.Error(codes.Unavailable, "no") }}
		w.serve("chat:1", f)
		const calls = 100
		for range calls {
			w.expect(w.call(t.Context(), "join", "room:1"), codes.Unavailable)
		}
		if got := f.count("join"); got < calls || got > calls+40 {
			t.Errorf("%d calls made %d attempts", calls, got)
		}
	})
}

func TestHangingBackendDoesNotBlockOthers(t *testing.T) {
	all := append(chat("passthrough:///chat:1"), namespace.Namespace{Topics: "game:*", Handler: "passthrough:///game:1"})
	inWorld(t, 4, all, func(t *testing.T, w *world) {
		w.serve("chat:1", &fake{before: stuck})
		w.serve("game:1", &fake{})
		failed := make(chan error)
		for i := range 4 {
			go func() { failed <- w.call(context.Background(), "push", fmt.Sprint("room:a", i)) }()
		}
		time.Sleep(time.Millisecond) // virtual time
		w.expect(w.call(t.Context(), "push", "room:2"), codes.ResourceExhausted)
		began := time.Now()
		for range 10 {
			w.expect(w.call(t.Context(), "push", "game:1"), codes.OK)
		}
		if got := time.Since(began); got != 0 {
			t.Errorf("took %s", got)
		}
		if _, inFlight := w.outcomes(); inFlight != 4 {
			t.Errorf("%d calls in flight", inFlight)
		}
		for range 4 {
			w.expect(<-failed, codes.DeadlineExceeded)
		}
		calls, _ := w.outcomes()
		if want := map[string]int64{"push timeout": 4, "push refused": 1, "push answered": 10}; !maps.Equal(calls, want) {
			t.Errorf("counted %v", calls)
		}
	})
}

func TestCallsContinueWhenAnInstanceStops(t *testing.T) {
	inWorld(t, 8, chat(pair), func(t *testing.T, w *world) {
		one, two := &fake{}, &fake{}
		w.serve("one:1", one)
		w.serve("two:1", two)
		for i := range 100 {
			if i == 50 {
				if a, b := one.count("join")+one.count("push"), two.count("join")+two.count("push"); a < 40 || b < 40 {
					t.Errorf("calls are not balanced: %d and %d", a, b)
				}
				w.kill("one:1")
			}
			w.expect(w.call(t.Context(), "join", "room:1"), codes.OK)
			w.expect(w.call(t.Context(), "push", "room:1"), codes.OK)
			time.Sleep(time.Millisecond) // virtual time
		}
		if got := one.count("push") + two.count("push"); got != 100 {
			t.Errorf("100 pushes arrived %d times", got)
		}
	})
}

func TestFailingInstanceGetsNoCalls(t *testing.T) {
	inWorld(t, 8, chat(pair), func(t *testing.T, w *world) {
		healthy := &fake{}
		failing := &fake{before: func(context.Context, string) error { return errors.New("out of order") }}
		w.serve("one:1", healthy)
		w.serve("two:1", failing)
		failures := func(calls int) (failed int) {
			for range calls {
				if w.call(t.Context(), "push", "room:1") != nil {
					failed++
				}
				time.Sleep(10 * time.Millisecond) // virtual time
			}
			return failed
		}
		if failures(100) < 20 {
			t.Error("the failing instance got too few calls")
		}
		time.Sleep(5 * time.Second) // virtual time
		if got := failures(100); got != 0 {
			t.Errorf("%d of 100 calls went to the failing instance", got)
		}
	})
}

func TestInstanceThatIsNotServingGetsNoCalls(t *testing.T) {
	inWorld(t, 8, chat(pair), func(t *testing.T, w *world) {
		one, two, checks := &fake{}, &fake{}, health.NewServer()
		w.serve("one:1", one)
		w.serve("two:1", two, func(r grpc.ServiceRegistrar) { healthv1.RegisterHealthServer(r, checks) })
		checks.SetServingStatus("", healthv1.HealthCheckResponse_NOT_SERVING)
		for range 10 {
			w.expect(w.call(t.Context(), "push", "room:1"), codes.OK)
		}
		time.Sleep(time.Second) // virtual time
		before := two.count("push")
		for range 10 {
			w.expect(w.call(t.Context(), "push", "room:1"), codes.OK)
		}
		if before > 0 || two.count("push") != before {
			t.Errorf("the instance that is not serving got %d calls", two.count("push"))
		}
		checks.Shutdown()
	})
}

func TestStatusCodesOfBackends(t *testing.T) {
	inWorld(t, 8, chat("passthrough:///chat:1"), func(t *testing.T, w *world) {
		var code codes.Code
		w.serve("chat:1", &fake{before: func(context.Context, string) error { return status.Error(code, "because\n"+strings.Repeat("x", 1000)) }})
		pass := []codes.Code{codes.DeadlineExceeded, codes.Unavailable, codes.ResourceExhausted}
		for code = codes.Canceled; code < codes.Unauthenticated; code++ {
			if code == codes.PermissionDenied {
				continue // a rejection, see TestBackendsRejectWithAStatus
			}
			want := codes.Internal
			if slices.Contains(pass, code) {
				want = code
			}
			err := w.call(t.Context(), "push", "room:1")
			w.expect(err, want)
			if text := err.Error(); len(text) > 500 || !strings.Contains(text, fmt.Sprintf(`handler passthrough:///chat:1: %s: "because\n`, code)) {
				t.Errorf("%s: %q", code, text)
			}
		}
	})
}

func TestBackendsRejectWithAStatus(t *testing.T) {
	inWorld(t, 8, chat("passthrough:///chat:1"), func(t *testing.T, w *world) {
		for code, want := range map[codes.Code]*handlerv1.Rejection{
			codes.PermissionDenied: {HttpStatus: 403, Reason: "staff only"},
			codes.Unauthenticated:  {HttpStatus: 401, Reason: "unauthorized"}, // without a message
		} {
			message := want.GetReason()
			if code == codes.Unauthenticated {
				message = ""
			}
			f := &fake{before: func(context.Context, string) error { return status.Error(code, message) }}
			w.serve("chat:1", f)
			w.serve("connect:1", f)
			time.Sleep(3 * time.Second) // virtual time: gRPC connects to the new server
			text := `{"reason":"` + want.GetReason() + `"}`
			join, err := w.edgeJoin(t.Context(), &handlerv1.JoinRequest{Caller: caller("room:1")})
			if err != nil || !proto.Equal(join.GetRejection(), want) || join.GetReply().GetJson() != text {
				t.Errorf("%s: join %v, %v", code, join, err)
			}
			push, err := w.edgePush(t.Context(), &handlerv1.PushRequest{Caller: caller("room:1"), Event: "e"})
			if err != nil || push.GetReply().GetStatus() != "error" || push.GetReply().GetResponse().GetJson() != text {
				t.Errorf("%s: push %v, %v", code, push, err)
			}
			connect, err := w.edgeConnect(t.Context(), &handlerv1.ConnectRequest{})
			if err != nil || !proto.Equal(connect.GetRejection(), want) {
				t.Errorf("%s: connect %v, %v", code, connect, err)
			}
			origin, err := w.edgeCheckOrigin(t.Context(), &handlerv1.CheckOriginRequest{})
			if err != nil || !proto.Equal(origin.GetRejection(), want) {
				t.Errorf("%s: origin %v, %v", code, origin, err)
			}
			w.kill("chat:1")
			w.kill("connect:1")
		}
		calls, _ := w.outcomes()
		if want := map[string]int64{"join answered": 2, "push answered": 2, "connect answered": 2, "check_origin answered": 2}; !maps.Equal(calls, want) {
			t.Errorf("counted %v", calls)
		}
	})
}

func TestInvalidResponses(t *testing.T) {
	inWorld(t, 8, chat("passthrough:///chat:1"), func(t *testing.T, w *world) {
		size := 0
		w.serve("chat:1", &fake{
			join: func(*handlerv1.JoinRequest) *handlerv1.JoinResponse {
				return &handlerv1.JoinResponse{Assigns: "secret\n"}
			},
			push: func(*handlerv1.PushRequest) *handlerv1.PushResponse {
				return &handlerv1.PushResponse{Assigns: text(size)}
			},
		})
		err := w.call(t.Context(), "join", "room:1")
		w.expect(err, codes.Internal)
		if !strings.HasSuffix(err.Error(), "handler passthrough:///chat:1: invalid response: assigns: must be JSON text") {
			t.Error(err)
		}
		for _, size = range []int{MaxPayload + 1, MaxResponse + 1, 17 << 20} {
			w.expect(w.call(t.Context(), "push", "room:1"), codes.Internal)
		}
		calls, _ := w.outcomes()
		if want := map[string]int64{"join invalid": 1, "push invalid": 3}; !maps.Equal(calls, want) {
			t.Errorf("counted %v", calls)
		}
	})
}

func TestTraceContextReachesBackend(t *testing.T) {
	inWorld(t, 8, chat("passthrough:///chat:1"), func(t *testing.T, w *world) {
		var parent []string
		w.serve("chat:1", &fake{before: func(ctx context.Context, _ string) error {
			parent = metadata.ValueFromIncomingContext(ctx, "traceparent")
			return nil
		}})
		span := trace.NewSpanContext(trace.SpanContextConfig{TraceID: trace.TraceID{1}, SpanID: trace.SpanID{2}, TraceFlags: trace.FlagsSampled})
		w.expect(w.call(trace.ContextWithRemoteSpanContext(t.Context(), span), "push", "room:1"), codes.OK)
		if len(parent) != 1 || !strings.Contains(parent[0], span.TraceID().String()) {
			t.Errorf("the backend received %v", parent)
		}
	})
}

func TestNoCallsAfterClose(t *testing.T) {
	inWorld(t, 8, chat("passthrough:///chat:1"), func(t *testing.T, w *world) {
		f := &fake{}
		w.serve("chat:1", f)
		w.expect(w.call(t.Context(), "push", "room:1"), codes.OK)
		w.backend("passthrough:///chat:1").close()
		w.expect(w.call(t.Context(), "push", "room:1"), codes.Unavailable)
		if f.count("push") != 1 {
			t.Error("the backend got a call")
		}
	})
}

func TestInvalidTarget(t *testing.T) {
	inWorld(t, 8, chat("%zz:///"), func(t *testing.T, w *world) {
		w.expect(w.call(t.Context(), "join", "room:1"), codes.Internal)
	})
}

func TestXDSTarget(t *testing.T) {
	inWorld(t, 8, chat("xds:///chat"), func(t *testing.T, w *world) {
		// The test has no bootstrap file, so gRPC reports that it is missing.
		if err := w.call(t.Context(), "join", "room:1"); err == nil || !strings.Contains(err.Error(), "bootstrap") {
			t.Error(err)
		}
	})
}
