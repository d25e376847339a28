package telemetry

import (
	"context"
	"net"
	"net/netip"
	"strconv"
	"strings"
	"sync"
	"time"

	"go.opentelemetry.io/contrib/instrumentation/google.golang.org/grpc/otelgrpc"
	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/attribute"
	otelcodes "go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/metric"
	semconv "go.opentelemetry.io/otel/semconv/v1.45.0"
	"go.opentelemetry.io/otel/semconv/v1.45.0/rpcconv"
	"go.opentelemetry.io/otel/trace"
	"google.golang.org/genproto/googleapis/rpc/code"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// Providers has the providers of a process.
type Providers interface {
	TracerProvider() trace.TracerProvider
	MeterProvider() metric.MeterProvider
	PeerMeterProvider() metric.MeterProvider
}

// metersOf returns the provider for one side of calls. Only the labels of a client name a peer.
func metersOf(kind trace.SpanKind, from Providers) metric.MeterProvider {
	if kind == trace.SpanKindServer {
		return from.MeterProvider()
	}
	return from.PeerMeterProvider()
}

// CallRecorder gives calls the span and the metric of a unary gRPC call.
type CallRecorder interface {
	// Begin returns the context with the span of a call. method is its full name, and server may be nil.
	Begin(ctx context.Context, method string, server net.Addr) context.Context
	// End takes the context that Begin has returned.
	End(ctx context.Context, took time.Duration, err error)
}

// Calls returns the instrumentation for calls that do not travel as unary gRPC calls, but should look
// like them. kind is client or server. It records what otelgrpc does, but does not build and sort the attributes
// again for each call. The caller passes the trace context on.
func Calls(kind trace.SpanKind, from Providers) CallRecorder {
	return newCalls(kind, from)
}

func newCalls(kind trace.SpanKind, from Providers) *calls {
	c := &calls{
		kind: kind, start: []trace.SpanStartOption{trace.WithSpanKind(kind)}, labels: map[series][]metric.RecordOption{},
		tracer: from.TracerProvider().Tracer(otelgrpc.ScopeName, trace.WithInstrumentationVersion(otelgrpc.Version)),
	}

	meter := metersOf(kind, from).Meter(otelgrpc.ScopeName,
		metric.WithInstrumentationVersion(otelgrpc.Version), metric.WithSchemaURL(semconv.SchemaURL))
	var err error
	c.duration, err = durationOf(kind, meter)
	if err != nil {
		otel.Handle(err)
	}
	return c
}

func durationOf(kind trace.SpanKind, meter metric.Meter) (metric.Float64Histogram, error) {
	if kind == trace.SpanKindServer {
		server, err := rpcconv.NewServerCallDuration(meter)
		return server.Inst(), err
	}
	client, err := rpcconv.NewClientCallDuration(meter)
	return client.Inst(), err
}

type calls struct {
	// Static after construction.
	kind     trace.SpanKind
	start    []trace.SpanStartOption
	tracer   trace.Tracer
	duration metric.Float64Histogram

	mu     sync.Mutex // guards labels
	labels map[series][]metric.RecordOption
}

// maxSeries bounds the cache of labels, because the addresses of servers change with each deployment.
const maxSeries = 2000

// series has the labels of a call.
type series struct {
	method string
	code   codes.Code

	// Only the calls of a client have the server's address. A TCP address is not stored as text, because formatting it
	// would allocate.
	tcp   netip.AddrPort
	other string
}

// seriesKey leads to the *series of a call, or to nil within a call that is not measured.
type seriesKey struct{}

// callContext is a context with the value of [seriesKey], in one allocation.
type callContext struct {
	context.Context //nolint:containedctx // it is one itself

	series series
}

// Value implements [context.Context].
func (c *callContext) Value(key any) any {
	if key == (seriesKey{}) {
		return &c.series
	}
	return c.Context.Value(key)
}

// pushMethod has spans, but no metric. It is by far the most frequent call, and the metrics of handlers at edges and
// routers already have its durations.
const pushMethod = "skein.handler.v1.ChannelHandler/Push"

// Begin implements [CallRecorder].
func (c *calls) Begin(ctx context.Context, method string, server net.Addr) context.Context {
	name := strings.TrimPrefix(method, "/")
	ctx, span := c.tracer.Start(ctx, name, c.start...)
	if name == pushMethod && !span.IsRecording() {
		return ctx
	}

	ctx = &callContext{Context: ctx, series: series{method: name}}
	c.noteServer(ctx, server)
	return ctx
}

func (c *calls) noteServer(ctx context.Context, address net.Addr) {
	s, measured := ctx.Value(seriesKey{}).(*series)
	if !measured || address == nil {
		return
	}

	span := trace.SpanFromContext(ctx)
	if span.IsRecording() {
		span.SetAttributes(ServerAttributes(address.String())...)
	}
	if c.kind == trace.SpanKindServer {
		return
	}

	tcp, isTCP := address.(*net.TCPAddr)
	if isTCP && tcp.IP != nil {
		s.tcp = tcp.AddrPort()
	} else {
		s.other = address.String()
	}
}

// End implements [CallRecorder].
func (c *calls) End(ctx context.Context, took time.Duration, err error) {
	s, measured := ctx.Value(seriesKey{}).(*series)
	if !measured {
		return
	}
	s.code = status.Code(err)

	span := trace.SpanFromContext(ctx)
	if span.IsRecording() {
		span.SetAttributes(s.attributes()...)
		if c.failed(s.code) {
			span.SetStatus(otelcodes.Error, status.Convert(err).Message())
		}
		span.End()
	}

	if s.method != pushMethod {
		c.duration.Record(ctx, took.Seconds(), c.labelsOf(*s)...)
	}
}

// failed reports whether a code is an error of this side. A server does not count the faults of its caller.
func (c *calls) failed(of codes.Code) bool {
	return IsServerFault(of) || of != codes.OK && c.kind == trace.SpanKindClient
}

// IsServerFault reports whether a code makes the span of a gRPC server fail.
func IsServerFault(of codes.Code) bool {
	switch of {
	case codes.Unknown, codes.DeadlineExceeded, codes.Unimplemented, codes.Internal, codes.Unavailable, codes.DataLoss:
		return true
	default:
		return false
	}
}

func (c *calls) labelsOf(s series) []metric.RecordOption {
	c.mu.Lock()
	defer c.mu.Unlock()

	labels := c.labels[s]
	if labels != nil {
		return labels
	}

	all := append(s.attributes(), s.server()...)
	if c.failed(s.code) {
		all = append(all, ErrorType.String(s.status()))
	}

	if len(c.labels) >= maxSeries {
		clear(c.labels)
	}
	c.labels[s] = []metric.RecordOption{metric.WithAttributes(all...)}
	return c.labels[s]
}

func (s series) status() string {
	if s.code > codes.Unauthenticated { // a backend can send any number
		return strings.ToUpper(s.code.String())
	}
	return code.Code(s.code).String()
}

func (s series) attributes() []attribute.KeyValue {
	return []attribute.KeyValue{
		semconv.RPCMethod(s.method), semconv.RPCSystemNameGRPC, semconv.RPCStatusCode(s.status()),
	}
}

func (s series) server() []attribute.KeyValue {
	switch {
	case s.tcp.IsValid():
		return ServerAttributes(net.TCPAddrFromAddrPort(s.tcp).String())
	case s.other != "":
		return ServerAttributes(s.other)
	}
	return nil
}

// ServerAttributes returns the attributes for the address of a server.
func ServerAttributes(address string) []attribute.KeyValue {
	host, text, err := net.SplitHostPort(address)
	if err != nil {
		return []attribute.KeyValue{semconv.ServerAddress(address)}
	}

	all := []attribute.KeyValue{semconv.ServerAddress(host)}
	if port, err := strconv.Atoi(text); err == nil {
		all = append(all, semconv.ServerPort(port))
	}
	return all
}
