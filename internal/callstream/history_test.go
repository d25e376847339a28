package callstream

import (
	"context"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/grpc/test/bufconn"

	"github.com/skein-mesh/skein/internal/rpc"
	"github.com/skein-mesh/skein/internal/telemetry"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
)

// owner has one large message in each history except that of the topic "none".
type owner struct {
	meshv1.UnimplementedMeshServiceServer

	handlers *router
	message  *meshv1.Broadcast
	unaries  atomic.Int64
}

func (o *owner) Read(ctx context.Context, req *meshv1.ReadHistoryRequest) (*meshv1.ReadHistoryResponse, error) {
	if _, bounded := ctx.Deadline(); !bounded {
		return nil, status.Error(codes.Internal, "no deadline")
	}
	if req.GetTopic() == "none" {
		return nil, status.Error(codes.FailedPrecondition, "no history")
	}
	return &meshv1.ReadHistoryResponse{Offset: req.GetOffset() + 1, Messages: []*meshv1.Broadcast{o.message}}, nil
}

func (o *owner) ReadHistory(ctx context.Context, req *meshv1.ReadHistoryRequest) (*meshv1.ReadHistoryResponse, error) {
	o.unaries.Add(1)
	return o.Read(ctx, req)
}

// startOwner starts a router, and lets it accept the stream.
func (w *world) startOwner(serve func(context.Context, *Call, func()) error) *owner {
	o := &owner{handlers: &router{serve: serve, stopping: make(chan struct{})}}
	o.message = &meshv1.Broadcast{Payload: make([]byte, 2*largeItem)}
	calls := NewServer(o.handlers, telemetry.Nop()).WithHistories(o)

	server, l := rpc.NewServer(telemetry.Nop(), slog.New(slog.DiscardHandler)), bufconn.Listen(64<<10)
	meshv1.RegisterHandlerCallServiceServer(server, calls)
	meshv1.RegisterMeshServiceServer(server, o)
	w.listener.Store(l)
	go server.Serve(w.pipes.Listen(l))
	w.t.Cleanup(server.Stop)

	w.read("t")
	time.Sleep(time.Second) // virtual time
	o.unaries.Store(0)
	return o
}

func readOf(topic string) *Call {
	req := &meshv1.ReadHistoryRequest{Topic: topic, Offset: 6}
	return &Call{Method: History.Method, Request: req, Response: &meshv1.ReadHistoryResponse{}}
}

func (w *world) read(topic string) *meshv1.Broadcast {
	w.t.Helper()
	got := w.do(w.t.Context(), readOf(topic))
	page, _ := got.call.Response.(*meshv1.ReadHistoryResponse)
	if got.err != nil || page.GetOffset() != 7 || len(page.GetMessages()[0].GetPayload()) != 2*largeItem {
		w.t.Fatalf("got the offset %d, and %v", page.GetOffset(), got.err)
	}
	return page.GetMessages()[0]
}

func TestReadsOfPositionsNeedNoUnaryCall(t *testing.T) {
	eachCourier(t, func(t *testing.T, w *world) {
		o := w.startOwner(nil)
		for range 10 {
			if shared := w.read("t") == o.message; shared != w.inMemory {
				t.Errorf("the edge shares the router's message: %t", shared)
			}
		}
		if n := o.unaries.Load(); n > 0 {
			t.Errorf("got %d unary calls", n)
		}

		if got := w.do(t.Context(), readOf("none")); status.Code(got.err) != codes.FailedPrecondition {
			t.Errorf("without a history: got %v", got.err)
		}
	})
}

func TestResultOfAHandlerDoesNotWaitForPages(t *testing.T) {
	const pages = 64
	eachCourier(t, func(t *testing.T, w *world) {
		o := w.startOwner(nil)
		o.message.Payload = make([]byte, 1<<20)
		w.perByte.Store(50) // all pages take more than 3 s

		var reads sync.WaitGroup
		for i := range pages {
			call := readOf("t")
			call.Request = []*meshv1.ReadHistoryRequest{{Topic: "t", Epoch: 1}, {Topic: "t", Latest: 1}}[i%2]
			reads.Go(func() {
				if got := w.do(t.Context(), call); got.err != nil {
					t.Errorf("page: %v", got.err)
				}
			})
		}
		time.Sleep(100 * time.Millisecond) // virtual time

		got := w.do(t.Context(), pushOf(strings.Repeat("r", largeItem+1)))
		if got.err != nil || got.took > time.Second {
			t.Errorf("the push took %s, and got %v", got.took, got.err)
		}
		reads.Wait()
		w.perByte.Store(0)

		want := int64(pages) // each has a window to itself
		if w.inMemory {
			want = 0
		}
		if n := o.unaries.Load(); n != want {
			t.Errorf("got %d unary calls, want %d", n, want)
		}
	})
}

func TestRouterThatStopsStillServesItsHistories(t *testing.T) {
	eachCourier(t, func(t *testing.T, w *world) {
		finish := make(chan struct{})
		o := w.startOwner(func(context.Context, *Call, func()) error {
			<-finish
			return nil
		})
		go w.do(t.Context(), pushOf("keeps the stream open"))
		time.Sleep(time.Second) // virtual time

		close(o.handlers.stopping)
		time.Sleep(time.Second) // virtual time
		w.read("t")

		close(finish)
		time.Sleep(time.Second) // virtual time
		w.read("t")
	})
}
