package callout

import (
	"context"
	"testing"
	"time"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/skein-mesh/skein/pkg/queue"
	"github.com/skein-mesh/skein/services/edge/internal/protocol"
)

func TestRefusalsNameATime(t *testing.T) {
	inWorld(t, defaults(), func(t *testing.T, w *world) {
		refusal := status.New(codes.ResourceExhausted, "busy")
		owner := w.serve("a", &router{before: fails(codes.ResourceExhausted)})
		if got := queue.RetryAfter((<-w.join(room("room:*"), "room:1")).err); got < minRetry || got > 2*minRetry {
			t.Errorf("got %s for a router that names no time", got)
		}
		refusal, _ = refusal.WithDetails(&errdetails.RetryInfo{RetryDelay: durationpb.New(7 * time.Second)})
		owner.before = func(context.Context, string) error { return refusal.Err() }
		if got := queue.RetryAfter((<-w.push(room("room:*"), "room:1", "e")).err); got != 7*time.Second {
			t.Errorf("got %s", got)
		}
	})
}

func TestAQuietTenantPassesAFullQueue(t *testing.T) {
	cfg := defaults()
	cfg.WaitBytes, cfg.TenantClaim = oneCall, "org"
	inWorld(t, cfg, func(t *testing.T, w *world) {
		w.serve("a", &router{before: func(context.Context, string) error {
			time.Sleep(10 * time.Millisecond) // virtual time
			return nil
		}})
		push := func(connection uint64, claims string, done func(protocol.PushResponse, error)) {
			who := protocol.Caller{Connection: connection, Topic: "room:1", Claims: []byte(claims)}
			w.Push(room("room:*"), who, "e", "1", protocol.Payload{}, done)
		}
		for i := range uint64(100) {
			push(i, `{"org":"loud"}`, func(protocol.PushResponse, error) {})
		}
		began, came := time.Now(), make(chan error)
		push(100, `{"org":"quiet"}`, func(_ protocol.PushResponse, err error) { came <- err })
		if err := <-came; err != nil || time.Since(began) > 30*time.Millisecond {
			t.Errorf("got %v after %s", err, time.Since(began))
		}
	})
}
