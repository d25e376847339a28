package telemetry

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"time"

	sdkmetric "go.opentelemetry.io/otel/sdk/metric"
	"go.opentelemetry.io/otel/trace"

	"github.com/skein-mesh/skein/internal/testkit"
)

func TestAnOptionalCollectorGetsNothingUntilItIsFound(t *testing.T) {
	address, requests := recordRequests(t, "tcp", "127.0.0.1:0")
	endpoint := "http://" + strings.Replace(address, "127.0.0.1", "localhost", 1) + "#optional"
	setVariables(t, "TRACES_SAMPLER=always_on _PROTOCOL=http/protobuf _ENDPOINT="+endpoint)
	var log testkit.Log
	tel, err := New(t.Context(), Default(), Identity{}, &log)
	if err != nil {
		t.Fatal(err)
	}
	for _, found := range []bool{false, true} {
		for _, c := range tel.collectors {
			c.optional.found.Store(found)
		}
		_, root := tel.TracerProvider().Tracer("test").Start(t.Context(), "call")
		_, child := tel.TracerProvider().Tracer("test").Start(sampled(), "call")
		_, message := tel.Tracer.Begin(sampled(), "room:1", "publish", trace.SpanKindProducer)
		got := [3]bool{tel.Tracer.Records(), root.IsRecording(), message != nil}
		if got != [3]bool{found, found, found} || !child.SpanContext().IsSampled() {
			t.Errorf("found %t: recorded %v, and the caller's trace continues as %+v", found, got, child.SpanContext())
		}
		child.End()
		exportSpans(t, tel)
		if err := tel.meters.(*sdkmetric.MeterProvider).ForceFlush(t.Context()); err != nil {
			t.Fatal(err)
		}
		if (requests.Count("/v1/traces ") == 1) != found || (requests.Count("/v1/metrics ") == 1) != found {
			t.Errorf("found %t: the collector has received %q; log: %s", found, requests, log.String())
		}
	}
	for _, flush := range tel.flush {
		if err := flush(t.Context()); err != nil {
			t.Error(err)
		}
	}
}

func TestAnOptionalCollectorIsSoughtWithBackoff(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		o, began, lookups := optionalOf(traces, target{url: "http://collector:4317#optional"}), time.Now(), 0
		o.seek(t.Context(), slog.New(slog.DiscardHandler), func(_ context.Context, name string) ([]string, error) {
			if lookups++; name != "collector" || !o.absent() {
				t.Errorf("looked up %q while absent is %t, want collector and true", name, o.absent())
			}
			if time.Since(began) < time.Minute {
				return nil, errors.New("no such host")
			}
			return []string{"127.0.0.1"}, nil
		})
		if took := time.Since(began); o.absent() || took > 62*time.Second || lookups > 32 {
			t.Errorf("absent is %t after %v and %d lookups, want false within 62s and 32", o.absent(), took, lookups)
		}
	})
}

// Compose writes the names of extra_hosts into the same file.
func TestAnOptionalCollectorIsFoundInTheHostsFile(t *testing.T) {
	if addresses, err := lookupExactly(t.Context(), "localhost"); err != nil || len(addresses) == 0 {
		t.Errorf("got %v and %v, want the addresses of localhost", addresses, err)
	}
}
