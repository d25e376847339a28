package telemetry

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus/promhttp"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"
	"go.opentelemetry.io/otel/trace"
	otlp "go.opentelemetry.io/proto/otlp/collector/trace/v1"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"github.com/skein-mesh/skein/internal/testkit"
	"github.com/skein-mesh/skein/internal/wait"
)

const never = time.Hour

// farEnd is an exporter of the SDK with its collector, in virtual time.
type farEnd struct {
	latency  atomic.Int64
	refuses  atomic.Bool
	received atomic.Int64
}

func (e *farEnd) ExportSpans(ctx context.Context, spans []sdktrace.ReadOnlySpan) error {
	for e.refuses.Load() {
		if !wait.Sleep(ctx, 5*time.Second) {
			return errors.New("connection refused")
		}
	}
	if !wait.Sleep(ctx, time.Duration(e.latency.Load())) {
		return ctx.Err()
	}
	e.received.Add(int64(len(spans)))
	return nil
}

func (*farEnd) Shutdown(context.Context) error { return nil }

type exportRig struct {
	*spanQueue

	far farEnd
	log testkit.Log
}

func newExportRig(t *testing.T, size int, latency time.Duration) *exportRig {
	t.Helper()
	r := &exportRig{}
	r.far.latency.Store(int64(latency))
	to := newCollector(t.Context(), traces, target{})
	r.spanQueue = newSpanQueue(size, sdktrace.DefaultMaxExportBatchSize, &r.far, to, slog.New(slog.NewTextHandler(&r.log, nil)))
	return r
}

func (r *exportRig) end(spans int, name string) {
	span := tracetest.SpanStub{Name: name, SpanContext: trace.SpanContextFromContext(sampled())}.Snapshot()
	for range spans {
		r.OnEnd(span)
	}
}

// stop returns how long the stop took.
func (r *exportRig) stop(t *testing.T) time.Duration {
	t.Helper()
	began := time.Now()
	r.to.stop()
	if err := r.Shutdown(t.Context()); err != nil {
		t.Error(err)
	}
	return time.Since(began)
}

func (r *exportRig) lost() int { return int(r.dropped.Load() + r.failed.Load()) }

func TestTheLastExportsHaveADeadline(t *testing.T) {
	const ms = time.Millisecond
	for name, c := range map[string]struct {
		latency     time.Duration
		refuses     bool
		pause       time.Duration // between the last spans and the stop
		spans, lost int
		within      time.Duration
	}{
		"nothing to export": {latency: never},
		"healthy":           {latency: ms, spans: 12000, within: 24 * ms},
		"too slow for all":  {latency: 900 * ms, spans: 2048, lost: 1024, within: flushTime},
		"silent":            {latency: never, spans: 12000, lost: 12000, within: flushTime},
		"known to fail":     {refuses: true, pause: time.Minute, spans: 12000, lost: 12000, within: shortFlushTime},
	} {
		t.Run(name, func(t *testing.T) {
			testkit.Bubble(t, func(t *testing.T) {
				r := newExportRig(t, maxSlots, c.latency)
				r.far.refuses.Store(c.refuses)
				r.end(c.spans, "last")
				time.Sleep(c.pause) // virtual time
				took := r.stop(t)
				received := int(r.far.received.Load())
				if took > c.within || r.lost() != c.lost || received != c.spans-c.lost {
					t.Errorf("took %v, %d received, %d lost; want at most %v and %d lost",
						took, received, r.lost(), c.within, c.lost)
				}
				if logged := r.log.Count("spans were not exported") > 0; logged != (c.lost > 0) {
					t.Errorf("%d spans are lost, and the log is %q", c.lost, r.log.String())
				}
			})
		})
	}
}

func TestAnOutageOfTheCollectorIsBoundedCountedAndLogged(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		const size, seconds, perSecond = 4096, 120, 1000
		r := newExportRig(t, size, time.Millisecond)
		r.far.refuses.Store(true)
		for second := 1; second <= seconds; second++ {
			r.end(perSecond, "span")
			time.Sleep(time.Second) // virtual time
			if held := second*perSecond - r.lost(); held > size+sdktrace.DefaultMaxExportBatchSize {
				t.Fatalf("the process holds %d spans, want at most the queue of %d and one batch", held, size)
			}
		}
		for _, reason := range []string{"queue_full", "export_failed"} {
			if n, most := r.log.Count("reason="+reason), seconds/10+1; n == 0 || n > most {
				t.Errorf("%d lines with the reason %s, want 1 to %d", n, reason, most)
			}
		}
		r.far.refuses.Store(false)
		time.Sleep(time.Minute) // virtual time
		lost := r.lost()
		r.end(size, "after the outage")
		r.stop(t)
		if got, want := int(r.far.received.Load()), seconds*perSecond+size-lost; got != want || r.lost() != lost {
			t.Errorf("%d spans received and %d lost, want %d and %d", got, r.lost(), want, lost)
		}
		logged := 0
		for line := range strings.Lines(r.log.String()) {
			var n int
			_, count, _ := strings.Cut(line, "spans=")
			_, _ = fmt.Sscan(count, &n) // 0 fails the test
			logged += n
		}
		if logged != lost {
			t.Errorf("the log reports %d lost spans, want %d", logged, lost)
		}
	})
}

func TestLongTextsTakeMoreOfTheQueue(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		r := newExportRig(t, 100, never)
		r.end(100, strings.Repeat("x", 9*slotText))
		if got := r.dropped.Load(); got != 90 {
			t.Errorf("%d spans were dropped, want 90", got)
		}
		r.stop(t)
	})
}

func TestTheQueueFollowsTheMemoryAndTheVariables(t *testing.T) {
	for memory, want := range map[uint64]int{0: 32768, 32 << 20: 2048, 512 << 20: 16384, 64 << 30: 32768} {
		if got := defaultQueueSize(memory); got != want {
			t.Errorf("%d bytes: %d spans, want %d", memory, got, want)
		}
	}
	for text, want := range map[string]int{"": 0, "100": 100, "0": 0, "-1": 0, "many": 0} {
		setVariables(t, "BSP_MAX_QUEUE_SIZE="+text+" BSP_MAX_EXPORT_BATCH_SIZE="+text)
		e := readEnvironment(Default())
		invalid := want == 0 && text != ""
		if e.queueSize != want || e.batchSize != want || invalid != (len(e.warnings) == 2) {
			t.Errorf("%q: got %+v, want %d", text, e, want)
		}
	}
}

// picky is a collector that rejects two spans of each export.
type picky struct {
	otlp.UnimplementedTraceServiceServer
}

func (picky) Export(context.Context, *otlp.ExportTraceServiceRequest) (*otlp.ExportTraceServiceResponse, error) {
	partly := &otlp.ExportTracePartialSuccess{RejectedSpans: 2, ErrorMessage: "too old"}
	return &otlp.ExportTraceServiceResponse{PartialSuccess: partly}, nil
}

func (p picky) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	resp, _ := p.Export(r.Context(), nil)
	body, _ := proto.Marshal(resp)
	w.Header().Set("Content-Type", "application/x-protobuf")
	_, _ = w.Write(body)
}

func TestRejectedSpansAreCounted(t *testing.T) {
	web := httptest.NewServer(picky{})
	defer web.Close()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	server := grpc.NewServer()
	otlp.RegisterTraceServiceServer(server, picky{})
	go func() { _ = server.Serve(listener) }()
	defer server.Stop()
	for _, endpoint := range []string{web.URL + "/v1/traces", "http://" + listener.Addr().String()} {
		setVariables(t, "")
		var log testkit.Log
		tel := start(t, Config{OTLPEndpoint: endpoint}, &log)
		for range 5 {
			_, span := tel.TracerProvider().Tracer("test").Start(sampled(), "call")
			span.End()
		}
		exportSpans(t, tel)
		shown := httptest.NewRecorder()
		promhttp.HandlerFor(tel.registry, promhttp.HandlerOpts{}).ServeHTTP(shown, httptest.NewRequest("", "/", nil))
		for _, want := range []string{`{reason="rejected"} 2`, `{reason="export_failed"} 0`} {
			if !strings.Contains(shown.Body.String(), "\nskein_spans_dropped_total"+want+"\n") {
				t.Errorf("%s: want %s in the metrics:\n%s", endpoint, want, shown.Body)
			}
		}
		stopped, cancel := context.WithCancel(t.Context())
		cancel()
		if err := tel.Run(stopped); err != nil || log.Count("too old") != 1 {
			t.Errorf("%s: %v; want the collector's reason once in the log:\n%s", endpoint, err, log.String())
		}
	}
}

// exportSpans waits for the export of all spans, without the time limits of a stop.
func exportSpans(t *testing.T, tel *Telemetry) {
	t.Helper()
	if err := tel.tracers.(*sdktrace.TracerProvider).ForceFlush(t.Context()); err != nil {
		t.Fatal(err)
	}
}

func TestPollingBeginsNoTrace(t *testing.T) {
	for _, ignoresParent := range []bool{false, true} {
		sampling, err := NewSampling(1)
		if err != nil {
			t.Fatal(err)
		}
		sampling.ignoresParent = ignoresParent
		tracer := sdktrace.NewTracerProvider(sdktrace.WithSampler(sampling.sampler())).Tracer("test")
		for name, begins := range map[string]bool{
			"skein.admin.v1.AdminService/GetNode":        false,
			"skein.fleet.v1.FleetService/List":           false,
			"skein.mesh.v1.MeshService/Poll":             false,
			"skein.router.v1.RouterService/Publish":      true,
			"skein.presence.v1.PresenceService/List":     true,
			"skein.handler.v1.EventService/HandleEvents": true,
		} {
			ctx, client := tracer.Start(t.Context(), name)
			_, server := tracer.Start(ctx, name)
			_, within := tracer.Start(sampled(), name)
			got := [3]bool{client.IsRecording(), server.IsRecording(), within.IsRecording()}
			if want := [3]bool{begins, begins, true}; got != want {
				t.Errorf("%s, ignoresParent %t: recorded %v, want %v", name, ignoresParent, got, want)
			}
		}
	}
}
