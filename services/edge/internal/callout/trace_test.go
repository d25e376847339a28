package callout

import (
	"bytes"
	"testing"

	"github.com/skein-mesh/skein/internal/tracing"
	"github.com/skein-mesh/skein/internal/turns"
	"github.com/skein-mesh/skein/pkg/telemetry"
	handlerv1 "github.com/skein-mesh/skein/proto/gen/skein/handler/v1"
	"github.com/skein-mesh/skein/services/edge/session"
)

func TestCallContinuesTheTrace(t *testing.T) {
	inWorld(t, defaults(), func(t *testing.T, w *world) {
		trace := telemetry.Bytes(telemetry.FromTraceparent(t.Context(), "00-0102030405060708090a0b0c0d0e0f10-1112131415161718-01"))
		ctx, cancel := w.within(w.spec(turns.Join, "join", room("room:*"), session.Caller{Topic: "room:1", Trace: trace}, &handlerv1.JoinRequest{}))
		defer cancel()
		if got := telemetry.Bytes(ctx); len(got) != 25 || !bytes.Equal(got, trace) {
			t.Errorf("got %x, want %x", got, trace)
		}
	})
}

func TestCallIsNotSampledAgain(t *testing.T) {
	inWorld(t, defaults(), func(t *testing.T, w *world) {
		for _, o := range []callSpec{
			w.connectSpec(t.Context(), "connect", turns.Caller{}, &handlerv1.ConnectRequest{}),
			w.spec(turns.Join, "join", room("room:*"), session.Caller{Topic: "room:1"}, &handlerv1.JoinRequest{}),
			w.spec(turns.Push, "push", room("room:*"), session.Caller{Topic: "room:1"}, &handlerv1.PushRequest{}),
			{method: historyMethod},
			{method: "leave", root: true},
		} {
			ctx, cancel := w.within(o)
			if got := tracing.IsDecided(ctx); got == o.root {
				t.Errorf("%s: decided is %v", o.method, got)
			}
			cancel()
		}
	})
}
