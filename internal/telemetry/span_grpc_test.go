package telemetry

import (
	"context"
	"fmt"
	"net"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/propagation"
	sdkmetric "go.opentelemetry.io/otel/sdk/metric"
	"go.opentelemetry.io/otel/sdk/metric/metricdata"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"
	"go.opentelemetry.io/otel/trace"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/stats"
	"google.golang.org/grpc/status"
	"google.golang.org/grpc/test/bufconn"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/skein-mesh/skein/internal/testkit"
)

type instrumentation = func(trace.SpanKind, Providers, func(string) bool) stats.Handler

// exchanges is a real gRPC client and its server, with all that they record.
type exchanges struct {
	conn   *grpc.ClientConn
	server *grpc.Server
	spans  *tracetest.SpanRecorder
	reader *sdkmetric.ManualReader
	seen   chan string // what each call has brought to the server
}

func startExchanges(t *testing.T, instrument instrumentation) *exchanges {
	t.Helper()
	e := &exchanges{spans: tracetest.NewSpanRecorder(), reader: sdkmetric.NewManualReader(), seen: make(chan string, 1000)}
	from := providers{
		sdktrace.NewTracerProvider(sdktrace.WithSpanProcessor(e.spans)),
		sdkmetric.NewMeterProvider(sdkmetric.WithReader(e.reader)),
	}
	filter := func(method string) bool { return method != "/test/Ignored" }

	listener := bufconn.Listen(1 << 16)
	var err error
	e.conn, err = grpc.NewClient("passthrough:///server", grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) { return listener.DialContext(ctx) }),
		grpc.WithStatsHandler(ClientSpans(instrument(trace.SpanKindClient, from, filter))))
	if err != nil {
		t.Fatal(err)
	}

	e.server = grpc.NewServer(
		grpc.StatsHandler(instrument(trace.SpanKindServer, from, filter)), grpc.UnknownServiceHandler(e.serve))
	go e.server.Serve(listener)
	return e
}

// serve responds with the code in the request. The method Nested first makes two calls of its own.
func (e *exchanges) serve(_ any, stream grpc.ServerStream) error {
	ctx := stream.Context()
	method, _ := grpc.Method(ctx)
	incoming, _ := metadata.FromIncomingContext(ctx)
	e.seen <- fmt.Sprint(method, incoming, describeContext(trace.SpanContextFromContext(ctx)))

	if method == "/test/Nested" {
		e.call(ctx, "Ignored", codes.Internal)
		e.call(ctx, "Measured", codes.OK)
	}

	var code wrapperspb.UInt32Value
	stream.RecvMsg(&code)
	time.Sleep(time.Second) // virtual time
	stream.SendMsg(&code)
	return status.Error(codes.Code(code.GetValue()), "a reason")
}

func (e *exchanges) call(ctx context.Context, method string, code codes.Code) {
	e.conn.Invoke(ctx, "/test/"+method, wrapperspb.UInt32(uint32(code)), &wrapperspb.UInt32Value{})
}

func describeContext(c trace.SpanContext) string {
	return fmt.Sprintln("", c.TraceID(), c.SpanID(), c.TraceFlags(), c.TraceState(), c.IsRemote())
}

// lines describes each call, span and series. It numbers the random ids, which keeps their relations.
func (e *exchanges) lines(t *testing.T) (lines []string) {
	t.Helper()
	for len(e.seen) > 0 {
		lines = append(lines, <-e.seen)
	}
	for _, s := range e.spans.Started() {
		attributes := attribute.NewSet(s.Attributes()...)
		lines = append(lines, fmt.Sprint(s.InstrumentationScope(), s.Name(), s.SpanKind(), s.Status(), attributes.ToSlice(),
			describeContext(s.SpanContext()), describeContext(s.Parent()), s.Events(), s.Links(), s.EndTime().Unix()))
	}

	numbers, ids := map[string]int{}, regexp.MustCompile(`\b[0-9a-f]{16,32}\b`)
	for i, line := range lines {
		lines[i] = ids.ReplaceAllStringFunc(line, func(id string) string {
			if numbers[id] == 0 {
				numbers[id] = len(numbers) + 1
			}
			return fmt.Sprint("#", numbers[id])
		})
	}

	var all metricdata.ResourceMetrics
	if err := e.reader.Collect(t.Context(), &all); err != nil {
		t.Fatal(err)
	}
	for _, scope := range all.ScopeMetrics {
		for _, m := range scope.Metrics {
			for _, p := range m.Data.(metricdata.Histogram[float64]).DataPoints {
				labels := p.Attributes.ToSlice()
				lines = append(lines, fmt.Sprint(scope.Scope, m.Name, m.Description, m.Unit, labels, p.Count, p.Sum))
			}
		}
	}
	slices.Sort(lines)
	return lines
}

// recordedOverGRPC makes each kind of call from each kind of caller.
func recordedOverGRPC(t *testing.T, instrument instrumentation) (lines []string) {
	t.Helper()
	testkit.Bubble(t, func(t *testing.T) {
		e := startExchanges(t, instrument)
		defer e.conn.Close()

		inTrace := func(flags string) context.Context {
			return propagation.TraceContext{}.Extract(t.Context(), propagation.MapCarrier{
				"traceparent": fmt.Sprintf("00-%032x-%016x-%s", 1, 2, flags), "tracestate": "app=1",
			})
		}
		withCallee := WithCallee(t.Context(), Callee{Target: "dns:///chat:50051", Hide: strings.ToUpper})
		withMetadata := metadata.AppendToOutgoingContext(t.Context(), "traceparent", "invalid", "tenant", "a")
		for _, ctx := range []context.Context{t.Context(), inTrace("01"), inTrace("00"), withCallee, withMetadata} {
			for _, method := range []string{"Measured", "Ignored", "Nested"} {
				for _, code := range []codes.Code{codes.OK, codes.NotFound, codes.Internal, 99} {
					e.call(ctx, method, code)
				}
			}
		}

		synctest.Wait()
		e.server.Stop()
		synctest.Wait()
		e.call(withCallee, "Unreachable", codes.OK)
		lines = e.lines(t)
	})
	return lines
}

func TestRealCallsRecordWhatTheLibraryDoes(t *testing.T) {
	got, want := recordedOverGRPC(t, GRPC), recordedOverGRPC(t, libraryGRPC)
	if len(got) != len(want) || len(want) < 200 {
		t.Fatalf("got %d lines, want %d and at least 200", len(got), len(want))
	}

	for i := range want {
		if got[i] != want[i] {
			t.Fatalf("got\n%s\nwant\n%s", got[i], want[i])
		}
	}
}
