package callout

import (
	"bytes"
	"context"
	"net/http"
	"slices"
	"testing"
	"time"

	"go.opentelemetry.io/otel/sdk/trace/tracetest"

	"github.com/skein-mesh/skein/internal/callstream"
	"github.com/skein-mesh/skein/internal/telemetry"
	"github.com/skein-mesh/skein/services/edge/internal/protocol"
)

var sampled = http.Header{"Traceparent": {"00-0102030405060708090a0b0c0d0e0f10-1112131415161718-01"}}

func TestCallContinuesTheTrace(t *testing.T) {
	inWorld(t, defaults(), func(t *testing.T, w *world) {
		trace := telemetry.Bytes(telemetry.FromHeader(t.Context(), sampled))
		ctx, cancel := w.within(w.spec(callstream.Join, room("room:*"), protocol.Caller{Topic: "room:1", Trace: trace}))
		defer cancel()
		if got := telemetry.Bytes(ctx); len(got) != 25 || !bytes.Equal(got, trace) {
			t.Errorf("got %x, want %x", got, trace)
		}
	})
}

func TestCallIsNotSampledAgain(t *testing.T) {
	inWorld(t, defaults(), func(t *testing.T, w *world) {
		for _, o := range []callSpec{
			w.connectSpec(t.Context(), callstream.Connect),
			w.spec(callstream.Join, room("room:*"), protocol.Caller{Topic: "room:1"}),
			w.spec(callstream.Push, room("room:*"), protocol.Caller{Topic: "room:1"}),
			{Kind: &callstream.Kind{Label: historyMethod}},
			{Kind: callstream.Leave, root: true},
		} {
			ctx, cancel := w.within(o)
			if got := telemetry.IsDecided(ctx); got == o.root {
				t.Errorf("%s: decided is %v", o.Label, got)
			}
			cancel()
		}
	})
}

func TestOnlyAQueuedCallHasASpanForItsWait(t *testing.T) {
	cfg := defaults()
	cfg.WaitBytes = oneCall
	inWorld(t, cfg, func(t *testing.T, w *world) {
		sampling, err := telemetry.NewSampling(1)
		if err != nil {
			t.Fatal(err)
		}
		spans := tracetest.NewSpanRecorder()
		w.tracer = telemetry.NewTracer(sampling, spans)
		w.serve("r1", &router{before: func(context.Context, string) error {
			time.Sleep(100 * time.Millisecond) // virtual time
			return nil
		}})
		parent := telemetry.FromHeader(t.Context(), sampled)
		ns, who := room("room:*"), protocol.Caller{Topic: "room:1", Trace: telemetry.Bytes(parent)}
		for range 2 {
			w.Join(ns, who, protocol.Payload{Data: []byte("{}")}, func(protocol.JoinResponse, error) {})
		}
		time.Sleep(time.Second) // virtual time
		var got []string
		for _, s := range spans.Ended() {
			got = append(got, s.Name()+" "+s.EndTime().Sub(s.StartTime()).String())
		}
		if want := []string{"edge await handler 100ms"}; !slices.Equal(got, want) {
			t.Errorf("got the spans %q, want %q", got, want)
		}
	})
}
