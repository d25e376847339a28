package callout

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"strings"
	"testing"
	"time"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/skein-mesh/skein/internal/callstream"
	"github.com/skein-mesh/skein/internal/cluster"
	"github.com/skein-mesh/skein/internal/limits"
	"github.com/skein-mesh/skein/pkg/channel"
	handlerv1 "github.com/skein-mesh/skein/proto/gen/skein/handler/v1"
	payloadv1 "github.com/skein-mesh/skein/proto/gen/skein/payload/v1"
	"github.com/skein-mesh/skein/services/edge/internal/protocol"
)

func TestCallsGoToTheOwner(t *testing.T) {
	inWorld(t, defaults(), func(t *testing.T, w *world) {
		owner, other := w.serve("a", &router{}), w.serve("b", &router{})
		owner.join = &handlerv1.JoinResponse{Reply: jsonOf(`{"x":1}`), Pushes: []*handlerv1.Event{{Name: "hi"}}, Presence: &handlerv1.Presence{Key: "ann"}}
		var response protocol.JoinResponse
		done := make(chan error, 1)
		who := protocol.Caller{
			Connection: 7, Topic: "room:1", JoinRef: "3\xff", User: "ann", Claims: []byte(`{"sub":"ann"}`), Assigns: []byte(`{"a":1}`),
		}
		w.Join(room("room:*"), who, protocol.Payload{Data: []byte{1}, Binary: true}, func(a protocol.JoinResponse, err error) { response = a; done <- err })
		if err := <-done; err != nil {
			t.Fatal(err)
		}
		want := protocol.JoinResponse{
			Reply:  protocol.Reply{Status: "ok", Payload: protocol.Payload{Data: []byte(`{"x":1}`)}},
			Pushes: []protocol.Event{{Name: "hi", Payload: protocol.Payload{Data: []byte("{}")}}}, Presence: &protocol.Presence{Key: "ann"},
		}
		if !reflect.DeepEqual(response, want) {
			t.Errorf("got %+v", response)
		}
		requests := owner.take()
		wantRequest := &handlerv1.JoinRequest{
			Caller: &handlerv1.Caller{
				ConnectionId: "e1/z/7", Topic: "room:1", JoinRef: "3\uFFFD", User: "ann",
				Claims: `{"sub":"ann"}`, Assigns: `{"a":1}`,
			},
			Params: &payloadv1.Payload{Kind: &payloadv1.Payload_Binary{Binary: []byte{1}}},
		}
		if len(requests) != 1 || !proto.Equal(requests[0].(proto.Message), wantRequest) || len(other.take()) != 0 {
			t.Errorf("requests: %v", requests)
		}
		for range 4 {
			expect(t, w.push(room("room:*"), "room:1", "e"), nil, 0)
		}
		if len(owner.take()) != 4 || w.open() != 1 {
			t.Errorf("%d connections", w.open())
		}
		if n := w.running(); n != 0 {
			t.Errorf("%d jobs without a call", n)
		}
		if got, want := w.outcomes(), map[string]int64{"join answered": 1, "push answered": 4}; !maps.Equal(got, want) {
			t.Errorf("counted %v", got)
		}
	})
}

func TestRetryAtAnotherRouter(t *testing.T) {
	for name, serve := range map[string]func(*world){
		"refused":      func(w *world) { w.know("a") },
		"unconfigured": func(w *world) { w.serve("a", &router{before: fails(codes.FailedPrecondition)}) },
		"of another cluster": func(w *world) {
			rejection, _ := status.New(codes.Unavailable, "no").WithDetails(&errdetails.ErrorInfo{Reason: "OTHER_CLUSTER"})
			reject := func(any, grpc.ServerStream, *grpc.StreamServerInfo, grpc.StreamHandler) error {
				return rejection.Err()
			}
			w.serve("a", &router{}, grpc.ChainStreamInterceptor(reject))
		},
		"stopping": func(w *world) {
			w.serve("a", &router{before: func(context.Context, string) error { return callstream.ErrStopping }})
		},
		"without the service": func(w *world) { w.serve("a", nil) },
	} {
		inWorld(t, defaults(), func(t *testing.T, w *world) {
			serve(w)
			other := w.serve("b", &router{})
			expect(t, w.join(room("room:*"), "room:1"), nil, 0)
			expect(t, w.push(room("room:*"), "room:1", "e"), nil, 0)
			w.Leave(room("room:*"), protocol.Caller{Topic: "room:1"}, protocol.LeftKicked)
			time.Sleep(time.Millisecond) // virtual time
			for range 2 {
				if _, err := w.Connect(t.Context(), &empty, nil); err != nil {
					t.Errorf("%s: %v", name, err)
				}
			}
			if requests := other.take(); len(requests) != 5 {
				t.Errorf("%s: requests at the other router: %v", name, requests)
			}
		})
	}
}

func fails(code codes.Code) func(context.Context, string) error {
	return func(context.Context, string) error { return status.Error(code, "no") }
}

func TestHandlersAreNotCalledTwice(t *testing.T) {
	inWorld(t, defaults(), func(t *testing.T, w *world) {
		owner, other := w.serve("a", &router{before: fails(codes.Unavailable)}), w.serve("b", &router{})
		expect(t, w.join(room("room:*"), "room:1"), channel.ErrUnavailable, 0)
		expect(t, w.push(room("room:*"), "room:1", "e"), channel.ErrUnavailable, 0)
		// A router that crashes during the call may have called the backend already.
		owner.before = func(ctx context.Context, topic string) error {
			go w.servers["a"].Stop()
			return stuck(ctx, topic)
		}
		expect(t, w.push(room("room:*"), "room:1", "e"), channel.ErrUnavailable, 0)
		if len(owner.take()) != 3 || len(other.take()) != 0 {
			t.Error("the other router received a call")
		}
	})
}

func TestErrorsOfRouters(t *testing.T) {
	inWorld(t, defaults(), func(t *testing.T, w *world) {
		owner := w.serve("a", &router{})
		for code := codes.OK; code <= codes.Unauthenticated; code++ {
			want := channel.ErrCrashed
			switch code {
			case codes.OK:
				want = nil
			case codes.DeadlineExceeded:
				want = channel.ErrTimeout
			case codes.Unavailable, codes.Canceled, codes.FailedPrecondition, codes.Unimplemented:
				want = channel.ErrUnavailable
			case codes.ResourceExhausted:
				want = channel.ErrOverloaded
			}
			owner.before = fails(code)
			if code == codes.OutOfRange {
				if r := <-w.join(room("room:*"), "room:1"); !errors.Is(r.err, want) || !errors.Is(r.err, limits.ErrHandler) {
					t.Errorf("a call that is too large: %v", r.err)
				}
				continue
			}
			expect(t, w.join(room("room:*"), "room:1"), want, 0)
		}
		if got := strings.Count(w.log.String(), "no router can call the handler"); got != 1 {
			t.Errorf("%d warnings at the same time", got)
		}
		want := map[string]int64{
			"join answered": 1, "join timeout": 1, "join unavailable": 2, "join overloaded": 1, "join unconfigured": 2, "join crashed": 10,
		}
		if got := w.outcomes(); !maps.Equal(got, want) {
			t.Errorf("counted %v", got)
		}
	})
}

func TestActivityOfHandlers(t *testing.T) {
	inWorld(t, defaults(), func(t *testing.T, w *world) {
		router := w.serve("a", &router{})
		expect(t, w.join(room("room:*"), "room:1"), nil, 0)
		expect(t, w.join(room("game:*"), "game:1"), nil, 0)
		router.before = func(context.Context, string) error {
			time.Sleep(time.Second) // virtual time
			return status.Error(codes.Internal, "crashed")
		}
		expect(t, w.push(room("room:*"), "room:1", "e"), channel.ErrCrashed, time.Second)
		got := w.Activity()
		if len(got) != 2 || got[0].GetNamespace() != "game:*" || got[0].GetCalls() != 1 || got[0].GetFailed() != 0 ||
			got[1].GetNamespace() != "room:*" || got[1].GetCalls() != 2 || got[1].GetFailed() != 1 {
			t.Errorf("got %v", got)
		}
		if p99 := got[1].GetP99Ms(); p99 < 900 || p99 > 1100 {
			t.Errorf("p99 is %v ms", p99)
		}
		if again := w.Activity(); again[1].GetCalls() != 2 || again[1].GetP99Ms() != 0 {
			t.Errorf("without calls in the last interval: %v", again)
		}
	})
}

func TestWithoutRouters(t *testing.T) {
	inWorld(t, defaults(), func(t *testing.T, w *world) {
		ns := room("room:*")
		expect(t, w.join(ns, "room:1"), channel.ErrUnavailable, ns.Timeout)
		w.know("a")
		w.know("b")
		expect(t, w.push(room("room:*"), "room:1", "e"), channel.ErrUnavailable, 0)
	})
}

// A new edge accepts connections before it knows a router.
func TestCallWaitsForTheFirstRouter(t *testing.T) {
	inWorld(t, defaults(), func(t *testing.T, w *world) {
		early := w.join(room("room:*"), "room:1")
		time.Sleep(time.Second - time.Millisecond) // virtual time
		w.serve("a", &router{})
		expect(t, early, nil, time.Second)
	})
}

func TestSlowNamespaceDoesNotDelayOthers(t *testing.T) {
	cfg := defaults()
	cfg.WaitBytes = 4 * callMemory
	inWorld(t, cfg, func(t *testing.T, w *world) {
		w.serve("a", &router{before: func(ctx context.Context, topic string) error {
			if strings.HasPrefix(topic, "stuck:") {
				return stuck(ctx, topic)
			}
			return nil
		}})
		var waiting []<-chan result[protocol.PushResponse]
		event := strings.Repeat("e", cfg.WaitBytes/5-overhead-100)
		for range 9 { // four in progress, five in the queue
			waiting = append(waiting, w.push(room("stuck:*"), "stuck:1", event))
		}
		expect(t, w.push(room("stuck:*"), "stuck:1", event), channel.ErrOverloaded, 0)
		for range 10 {
			expect(t, w.push(room("fast:*"), "fast:1", "e"), nil, 0)
			expect(t, w.join(room("fast:*"), "fast:1"), nil, 0)
		}
		if got := w.outcomes(); got["in_flight"] != 4 || got["waiting"] != 5 {
			t.Errorf("counted %v", got)
		}
		for _, came := range waiting[4:] { // their patience ends
			expect(t, came, channel.ErrOverloaded, 1800*time.Millisecond)
		}
		for _, came := range waiting[:4] {
			expect(t, came, channel.ErrTimeout, 2*time.Second)
		}
		want := map[string]int64{"push timeout": 4, "push overloaded": 6, "push answered": 10, "join answered": 10}
		if got := w.outcomes(); !maps.Equal(got, want) {
			t.Errorf("counted %v", got)
		}
	})
}

func TestABurstWaitsAtTheEdgeExceptFor512Calls(t *testing.T) {
	inWorld(t, defaults(), func(t *testing.T, w *world) {
		w.serve("a", &router{before: func(context.Context, string) error {
			time.Sleep(time.Second) // virtual time
			return nil
		}})
		var burst []<-chan result[protocol.PushResponse]
		for range 1024 {
			burst = append(burst, w.push(room("room:*"), "room:1", "e"))
		}
		for i, came := range burst {
			expect(t, came, nil, time.Duration(1+i/512)*time.Second)
		}
	})
}

func TestQueuedCallsKeepTheirOrder(t *testing.T) {
	cfg := defaults()
	cfg.WaitBytes = oneCall
	inWorld(t, cfg, func(t *testing.T, w *world) {
		owner := w.serve("a", &router{before: func(context.Context, string) error {
			time.Sleep(time.Millisecond) // virtual time
			return nil
		}})
		var waiting []<-chan result[protocol.PushResponse]
		for i := range 20 {
			waiting = append(waiting, w.push(room("room:*"), "room:1", fmt.Sprint("e", i)))
		}
		for i, came := range waiting {
			expect(t, came, nil, time.Duration(i+1)*time.Millisecond)
		}
		for i, request := range owner.take() {
			if got := request.(*handlerv1.PushRequest).GetEvent(); got != fmt.Sprint("e", i) {
				t.Errorf("%d: %s", i, got)
			}
		}
	})
}

func TestConnectionsToRemovedRoutersAreClosed(t *testing.T) {
	inWorld(t, defaults(), func(t *testing.T, w *world) {
		release := make(chan struct{})
		w.serve("a", &router{before: func(context.Context, string) error { <-release; return nil }})
		w.serve("b", &router{})
		slow := w.join(room("room:*"), "room:1")
		time.Sleep(time.Millisecond) // virtual time
		for range 2 {
			_ = w.routers.candidates("")
		}
		w.forget("a")
		time.Sleep(1500 * time.Millisecond) // virtual time
		if w.open() != 0 {
			t.Error("the connection to a removed router is open")
		}
		close(release) // the pending call is completed
		expect(t, slow, nil, 1501*time.Millisecond)
		expect(t, w.join(room("room:*"), "room:1"), nil, 0)
		if w.open() != 1 {
			t.Errorf("%d connections", w.open())
		}
	})
}

func TestStopCompletesAllCalls(t *testing.T) {
	cfg := defaults()
	cfg.WaitBytes = oneCall
	inWorld(t, cfg, func(t *testing.T, w *world) {
		owner := w.serve("a", &router{before: func(ctx context.Context, topic string) error {
			if strings.HasPrefix(topic, "stuck:") {
				return stuck(ctx, topic)
			}
			time.Sleep(300 * time.Millisecond) // virtual time
			return nil
		}})
		first, second := w.join(room("stuck:*"), "stuck:1"), w.join(room("stuck:*"), "stuck:2")
		quick := w.join(room("room:*"), "room:1")
		w.Leave(room("room:*"), protocol.Caller{Topic: "room:1"}, protocol.LeftClosed)
		w.stop()
		expect(t, first, channel.ErrUnavailable, flushTime)
		expect(t, second, channel.ErrUnavailable, flushTime)
		expect(t, quick, nil, 300*time.Millisecond)
		expect(t, w.join(room("room:*"), "room:1"), channel.ErrUnavailable, 0)
		expect(t, w.push(room("new:*"), "new:1", "e"), channel.ErrUnavailable, 0)
		if got := w.outcomes(); len(owner.take()) != 3 || got["leave answered"] != 1 || got["waiting"] != 0 || got["in_flight"] != 0 {
			t.Errorf("counted %v", got)
		}
	})
}

func TestReadyRoutersComeFirst(t *testing.T) {
	w := &world{owner: "c", members: []cluster.Member{{ID: "a", State: cluster.StateJoining}, {ID: "b", State: cluster.StateReady}, {ID: "c", State: cluster.StateLeaving}, {ID: "d", State: cluster.StateReady}}}
	r := newRouters(w, nil)
	first := map[string]int{}
	for range 10 {
		got := r.candidates("")
		first[got[0].ID]++
		if len(got) != 2 || got[0].State != cluster.StateReady || got[1].State != cluster.StateReady {
			t.Errorf("got %v", got)
		}
	}
	for range 10 {
		if got := r.candidates("room:1"); got[0].ID != "c" || got[1].State != cluster.StateReady {
			t.Errorf("got %v", got)
		}
	}
	if first["b"] == 0 || first["d"] == 0 {
		t.Errorf("no rotation: %v", first)
	}
	w.members = w.members[:1]
	if got := r.candidates(""); len(got) != 1 || got[0].ID != "a" {
		t.Errorf("got %v", got)
	}
}
