package uplink

import (
	"context"
	"errors"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/test/bufconn"

	"github.com/skein-mesh/skein/internal/rpc"
	"github.com/skein-mesh/skein/internal/telemetry"
	"github.com/skein-mesh/skein/internal/testkit"
	"github.com/skein-mesh/skein/pkg/channel"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
)

// callsFunc implements [Calls].
type callsFunc func(context.Context, *meshv1.EdgeCall) *meshv1.EdgeResponse

func (f callsFunc) Call(ctx context.Context, call *meshv1.EdgeCall) *meshv1.EdgeResponse {
	return f(ctx, call)
}

func pollAnswer(text string) *meshv1.EdgeResponse {
	return &meshv1.EdgeResponse{Response: &meshv1.EdgeResponse_Poll{Poll: &meshv1.PollResponse{
		Status: 200, Messages: []*meshv1.PollMessage{{Data: []byte(text)}},
	}}}
}

func call(seq uint64) *meshv1.EdgeCall { return &meshv1.EdgeCall{Seq: seq} }

func cancelOf(seq uint64) *meshv1.EdgeCall {
	return &meshv1.EdgeCall{Seq: seq, Call: &meshv1.EdgeCall_Cancel{Cancel: true}}
}

func TestWaitingCallDoesNotBlockOthers(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		p := newRouterStream(false, 1<<20, callsFunc(func(ctx context.Context, c *meshv1.EdgeCall) *meshv1.EdgeResponse {
			if c.GetSeq() == 1 {
				<-ctx.Done()
			}
			return pollAnswer("m")
		}))
		p.calls.begin(t.Context(), call(1))
		p.calls.begin(t.Context(), call(2))
		synctest.Wait()
		if got := p.pack(p.out.Take(nil)).GetResponses(); len(got) != 1 || got[0].GetSeq() != 2 {
			t.Errorf("got %v", got)
		}
		p.calls.begin(t.Context(), cancelOf(2)) // too late
		p.calls.begin(t.Context(), cancelOf(1))
		synctest.Wait()
		if got := p.pack(p.out.Take(nil)).GetResponses(); len(got) != 1 || got[0].GetSeq() != 1 {
			t.Errorf("got %v", got)
		}
		p.calls.wait()
	})
}

// Only a few responses can be queued before a publish.
func TestQueuedResponsesAreLimited(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		p := newRouterStream(false, 1<<20, callsFunc(func(context.Context, *meshv1.EdgeCall) *meshv1.EdgeResponse { return pollAnswer("large") }))
		ctx, over := context.WithCancel(t.Context())
		for seq := range uint64(10) {
			p.calls.begin(ctx, call(seq))
		}
		synctest.Wait()
		for _, want := range []int{maxResponses, maxResponses} {
			items := p.out.Take(nil)
			if len(items) != want {
				t.Errorf("%d responses are queued, want %d", len(items), want)
			}
			for _, it := range items {
				if it.cost() != 0 || it.size <= fixedSize {
					t.Errorf("cost %d, size %d", it.cost(), it.size)
				}
			}
			p.pack(items)
			synctest.Wait()
		}
		over()
		p.calls.wait() // also for calls whose response is not sent
	})
}

func TestUnknownCallGetsAnEmptyResponse(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		for _, handler := range []Calls{nil, callsFunc(func(context.Context, *meshv1.EdgeCall) *meshv1.EdgeResponse { return nil })} {
			p := newRouterStream(false, 1<<20, handler)
			p.calls.begin(t.Context(), call(7))
			synctest.Wait()
			got := p.pack(p.out.Take(nil)).GetResponses()
			if len(got) != 1 || got[0].GetSeq() != 7 || got[0].GetResponse() != nil {
				t.Errorf("got %v", got)
			}
		}
	})
}

// caller is a router that sends one call, and ends the stream when the test requests
// it.
type caller struct {
	meshv1.UnimplementedMeshServiceServer

	answers chan *meshv1.EdgeResponse
}

func (c *caller) Attach(stream meshv1.MeshService_AttachServer) error {
	err := stream.Send(&meshv1.AttachResponse{
		Hello: &meshv1.Hello{Id: "r1", Incarnation: 1}, View: viewOf("r1"), Calls: []*meshv1.EdgeCall{call(1), call(2)},
	})
	for err == nil {
		var m *meshv1.AttachRequest
		if m, err = stream.Recv(); err == nil && len(m.GetResponses()) > 0 {
			select {
			case c.answers <- m.GetResponses()[0]:
			default: // already closed by an earlier stream
			}
			return errors.New("enough")
		}
	}
	return err
}

// nowhere implements [Local] and ignores everything.
type nowhere struct{}

func (nowhere) Confirm(string, error)                              {}
func (nowhere) Deliver(channel.Broadcast) int                      { return 0 }
func (nowhere) Interrupt(func(topic string) bool, time.Time, bool) {}
func (nowhere) Fail(func(topic string) bool)                       {}
func (nowhere) AwaitRoom(string) bool                              { return false }
func (nowhere) Doubt()                                             {}

func TestCallsEndWithTheirStream(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		router := &caller{answers: make(chan *meshv1.EdgeResponse, 1)}
		listener := bufconn.Listen(1 << 16)
		server := rpc.NewServer(telemetry.Nop(), telemetry.Nop().Log)
		meshv1.RegisterMeshServiceServer(server, router)
		go func() { _ = server.Serve(listener) }()
		ended := make(chan struct{}, 1)
		tel := telemetry.Nop()
		u := New(Config{ID: "e1", Incarnation: 1, QueueBytes: 1 << 20}, Deps{
			Seeds: oneSeed{},
			Log:   tel.Log, Meter: tel.Meter, Tracer: tel.Tracer,
			Dial: func(string) (*grpc.ClientConn, error) {
				return rpc.Dial("passthrough:///r1", grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) {
					return listener.DialContext(ctx)
				}))
			},
			Calls: callsFunc(func(ctx context.Context, c *meshv1.EdgeCall) *meshv1.EdgeResponse {
				if c.GetSeq() == 1 {
					<-ctx.Done()
					select {
					case ended <- struct{}{}:
					default:
					}
				}
				return pollAnswer("m")
			}),
		})
		ctx, stop := context.WithCancel(t.Context())
		done := make(chan error, 1)
		go func() { done <- u.Run(ctx, nowhere{}) }()
		if a := <-router.answers; a.GetSeq() != 2 || a.GetPoll().GetStatus() != 200 {
			t.Errorf("got %v", a)
		}
		<-ended
		stop()
		if err := <-done; err != nil {
			t.Error(err)
		}
		server.Stop()
		time.Sleep(time.Minute) // virtual time: gRPC's timers end
	})
}

// oneSeed implements [Seeds] with one address.
type oneSeed struct{}

func (oneSeed) Addresses() []string { return []string{"r1"} }
func (oneSeed) Refresh()            {}

func TestResponsesToDisconnectsShareOneMessage(t *testing.T) {
	const disconnects = 100
	testkit.Bubble(t, func(t *testing.T) {
		p := newRouterStream(false, 1<<20, callsFunc(func(context.Context, *meshv1.EdgeCall) *meshv1.EdgeResponse {
			done := &meshv1.EdgeResponse_Disconnected{Disconnected: &meshv1.Disconnected{Connections: 1}}
			return &meshv1.EdgeResponse{Response: done}
		}))
		for seq := range uint64(disconnects) {
			p.calls.begin(t.Context(), call(seq+1))
		}

		synctest.Wait()
		if got := len(p.pack(p.out.Take(nil)).GetResponses()); got != disconnects {
			t.Errorf("the first message has %d responses, want %d", got, disconnects)
		}
	})
}
