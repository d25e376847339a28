package handlers

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"

	"github.com/skein-mesh/skein/internal/callstream"
	"github.com/skein-mesh/skein/internal/pushkey"
	"github.com/skein-mesh/skein/internal/rpc"
	"github.com/skein-mesh/skein/internal/telemetry"
	"github.com/skein-mesh/skein/pkg/channel"
	handlerv1 "github.com/skein-mesh/skein/proto/gen/skein/handler/v1"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
)

// edge serves the proxy, and returns a client for it and the publishes. Those to "room:full" fail.
func (w *world) edge(backend *fake) (*grpc.ClientConn, chan string) {
	publishes := make(chan string, 10)
	w.publish = func(_ context.Context, b *meshv1.Broadcast, keys callstream.Keys, done func(string, error)) {
		publishes <- fmt.Sprintf("%s %s %d %x", b.GetTopic(), b.GetPayload(), b.GetExcept().GetId(), keys.Idempotency)
		if b.GetTopic() == "room:full" {
			done("", channel.ErrOverloaded)
			return
		}
		done("owner-of-"+b.GetTopic(), nil)
	}
	w.serve("chat:1", backend)
	w.serveProxy()
	conn, err := rpc.Dial("passthrough:///router:1", grpc.WithContextDialer(w.dial))
	if err != nil {
		w.t.Fatal(err)
	}
	w.t.Cleanup(func() { conn.Close() })
	return conn, publishes
}

func taken(publishes chan string) (all []string) {
	for len(publishes) > 0 {
		all = append(all, <-publishes)
	}
	return all
}

func broadcasting(all ...*handlerv1.Broadcast) func(*handlerv1.PushRequest) *handlerv1.PushResponse {
	return func(*handlerv1.PushRequest) *handlerv1.PushResponse { return &handlerv1.PushResponse{Broadcasts: all} }
}

func pushTo(topic string, private bool) *handlerv1.PushRequest {
	return &handlerv1.PushRequest{Caller: &handlerv1.Caller{ConnectionId: "e1/a/7", Topic: topic, Private: private}, Event: "e"}
}

func TestRouterPublishesBroadcasts(t *testing.T) {
	inWorld(t, 8, chat("passthrough:///chat:1"), func(t *testing.T, w *world) {
		w.delivery = func(edge string) *meshv1.Position { return &meshv1.Position{Session: uint64(len(edge)), Number: 9} }
		conn, publishes := w.edge(&fake{
			before: func(ctx context.Context, _ string) error {
				if md, _ := metadata.FromIncomingContext(ctx); strings.Contains(fmt.Sprint(md), "skein-") {
					t.Error("the backend received the metadata of the edge")
				}
				return grpc.SetTrailer(ctx, metadata.Pairs("skein-owner", "forged", "skein-failed", channel.ErrHistoryBytes.Error()))
			},
			push: broadcasting(
				&handlerv1.Broadcast{Event: event("a", jsonOf("[1]"))},
				&handlerv1.Broadcast{Topic: "room:2", Event: event("a", nil), ExcludeSender: true},
				&handlerv1.Broadcast{Topic: "room:1", Event: event("a", nil)},
				&handlerv1.Broadcast{Topic: "room:full", Event: event("a", nil), IdempotencyKey: "own"},
			),
		})
		edge, resp := callstream.NewClient(t.Context(), conn, telemetry.Nop()), &handlerv1.PushResponse{}
		defer edge.Close()
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		call := &callstream.Call{
			Method: handlerv1.ChannelHandler_Push_FullMethodName, Request: pushTo("room:1", true), Response: resp, Terms: callstream.Terms{Key: "\xffk"},
		}
		_, err := edge.Do(ctx, call)
		if err != nil || len(resp.GetBroadcasts()) > 0 {
			t.Fatalf("got %v, %v", resp, err)
		}
		key := func(n int) string { return pushkey.Nth("\xffk", n) + pushkey.Content("e", nil, false) }
		want := []string{
			fmt.Sprintf("room:1@private [1] 0 %x", key(0)), fmt.Sprintf("room:2 {} 7 %x", key(0)),
			fmt.Sprintf("room:1@private {} 0 %x", key(1)), fmt.Sprintf("room:full {} 0 %x", "own"),
		}
		if got := taken(publishes); !slices.Equal(got, want) {
			t.Errorf("published %q, want %q", got, want)
		}
		r := call.Receipt
		if !slices.Equal(r.Owners, []string{"owner-of-room:1@private"}) || !errors.Is(r.Failed, channel.ErrOverloaded) || r.Delivery.GetNumber() != 9 {
			t.Errorf("receipt %v", r)
		}
	})
}

func TestRouterPublishesAfterTheEdgeHasGivenUp(t *testing.T) {
	inWorld(t, 8, chat("passthrough:///chat:1"), func(t *testing.T, w *world) {
		conn, publishes := w.edge(&fake{
			before: func(context.Context, string) error {
				time.Sleep(time.Second) // virtual time
				return nil
			},
			push: broadcasting(&handlerv1.Broadcast{Topic: "room:full", Event: event("a", nil)}),
		})
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		edge := callstream.NewClient(ctx, conn, telemetry.Nop())
		defer edge.Close()

		time.AfterFunc(time.Second/2, cancel)
		_, err := edge.Do(ctx, &callstream.Call{
			Method: callstream.Push.Method, Request: pushTo("room:1", false), Response: &handlerv1.PushResponse{},
		})
		w.expect(err, codes.Canceled)
		w.Finish()
		if got := taken(publishes); len(got) != 1 || w.log.Count("was not published") != 1 {
			t.Errorf("published %q, and logged %s", got, w.log.String())
		}
		w.expect(w.call(t.Context(), "join", "room:1"), codes.Unavailable)
	})
}

func TestPushWithoutAConnectionIDReachesNoHandler(t *testing.T) {
	inWorld(t, 8, chat("passthrough:///chat:1"), func(t *testing.T, w *world) {
		backend := &fake{}
		w.serve("chat:1", backend)
		_, err := w.edgePush(t.Context(), &handlerv1.PushRequest{Caller: &handlerv1.Caller{Topic: "room:1"}})
		w.expect(err, codes.InvalidArgument)
		if n := backend.count("push"); n > 0 {
			t.Errorf("the handler got %d calls, want none", n)
		}
	})
}

func TestOneInvalidResponseIsReported(t *testing.T) {
	inWorld(t, 8, chat("passthrough:///chat:1"), func(t *testing.T, w *world) {
		w.serve("connect:1", &fake{})
		w.serve("chat:1", &fake{push: broadcasting(&handlerv1.Broadcast{})})
		for range 100 {
			w.expect(w.call(t.Context(), "join", "room:1"), codes.OK)
		}
		w.expect(w.call(t.Context(), "push", "room:1"), codes.Internal)
		time.Sleep(time.Second) // virtual time
		if f := w.Findings(); len(f) != 1 || f[0].GetCheck() != "handler-crashes" || !strings.Contains(f[0].GetText(), "broadcasts[0].event.name") {
			t.Errorf("found %v", f)
		}
		time.Sleep(crashTime) // virtual time
		if got := w.subjects(); got != "" {
			t.Errorf("found %q", got)
		}
	})
}
