package telemetry

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"
	sdkmetric "go.opentelemetry.io/otel/sdk/metric"
	"go.opentelemetry.io/otel/sdk/metric/metricdata"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"
	"go.opentelemetry.io/otel/trace"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

type providers struct {
	traces *sdktrace.TracerProvider
	meters *sdkmetric.MeterProvider
}

func (p providers) TracerProvider() trace.TracerProvider    { return p.traces }
func (p providers) MeterProvider() metric.MeterProvider     { return p.meters }
func (p providers) PeerMeterProvider() metric.MeterProvider { return p.meters }

// recordedCalls makes a call with each code and each kind of address, and returns a line for each span and series.
func recordedCalls(t *testing.T, kind trace.SpanKind, instrument func(trace.SpanKind, Providers) CallRecorder) (lines []string) {
	t.Helper()
	spans, reader := tracetest.NewSpanRecorder(), sdkmetric.NewManualReader()
	buckets := sdkmetric.NewView(sdkmetric.Instrument{Name: "*"}, sdkmetric.Stream{Aggregation: sdkmetric.AggregationExplicitBucketHistogram{Boundaries: []float64{1}}})
	h := instrument(kind, providers{
		sdktrace.NewTracerProvider(sdktrace.WithSpanProcessor(spans)), sdkmetric.NewMeterProvider(sdkmetric.WithReader(reader), sdkmetric.WithView(buckets)),
	})
	for code := range codes.Unauthenticated + 2 {
		for _, address := range []net.Addr{
			nil, &net.UnixAddr{Name: "memory"}, &net.TCPAddr{Port: 5001}, &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: 5001},
			&net.TCPAddr{IP: net.IPv6loopback, Port: 5001}, &net.TCPAddr{IP: net.IPv6loopback, Port: 5001, Zone: "lo"},
		} {
			ctx := h.Begin(context.Background(), "/skein.handler.v1.ChannelHandler/Join", address)
			h.End(ctx, time.Second/4, status.Error(code, "a reason"))
		}
	}
	for _, s := range spans.Ended() {
		attributes := slices.SortedFunc(slices.Values(s.Attributes()), func(a, b attribute.KeyValue) int { return cmp.Compare(a.Key, b.Key) })
		lines = append(lines, fmt.Sprint(s.InstrumentationScope(), s.Name(), s.SpanKind(), s.Status(), attributes))
	}
	var all metricdata.ResourceMetrics
	if err := reader.Collect(t.Context(), &all); err != nil {
		t.Fatal(err)
	}
	for _, m := range all.ScopeMetrics[0].Metrics {
		for _, p := range m.Data.(metricdata.Histogram[float64]).DataPoints {
			lines = append(lines, fmt.Sprint(all.ScopeMetrics[0].Scope, m.Name, m.Description, m.Unit, p.Attributes.ToSlice(), p.Count, p.Sum))
		}
	}
	slices.Sort(lines)
	return lines
}

// This test also fails when a new version of otelgrpc records something else.
func TestCallsLookLikeUnaryCalls(t *testing.T) {
	for _, kind := range []trace.SpanKind{trace.SpanKindClient, trace.SpanKindServer} {
		got, want := recordedCalls(t, kind, Calls), recordedCalls(t, kind, libraryCalls)
		if !slices.Equal(got, want) {
			t.Errorf("%v: got\n%s\nwant\n%s", kind, strings.Join(got, "\n"), strings.Join(want, "\n"))
		}
	}
}

func TestAPushHasASpanButNoMetric(t *testing.T) {
	spans, reader := tracetest.NewSpanRecorder(), sdkmetric.NewManualReader()
	h := Calls(trace.SpanKindClient, providers{
		sdktrace.NewTracerProvider(sdktrace.WithSpanProcessor(spans)),
		sdkmetric.NewMeterProvider(sdkmetric.WithReader(reader)),
	})
	h.End(h.Begin(t.Context(), "/"+pushMethod, &net.TCPAddr{IP: net.IPv6loopback, Port: 5001}), time.Second, nil)

	var all metricdata.ResourceMetrics
	if err := reader.Collect(t.Context(), &all); err != nil || len(all.ScopeMetrics) > 0 {
		t.Errorf("got the metrics %v and %v, want none", all.ScopeMetrics, err)
	}
	if got := spans.Ended(); len(got) != 1 || !slices.Contains(got[0].Attributes(), attribute.Int("server.port", 5001)) {
		t.Errorf("got the spans %v, want one with its peer", got)
	}
}
