package telemetry

import (
	"context"
	"net"
	"time"

	"go.opentelemetry.io/contrib/instrumentation/google.golang.org/grpc/otelgrpc"
	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/trace"
	"google.golang.org/grpc/stats"
)

// libraryGRPC is [GRPC] with otelgrpc.
func libraryGRPC(kind trace.SpanKind, from Providers, filter func(method string) bool) stats.Handler {
	return library(kind, from, otelgrpc.WithPropagators(propagation.TraceContext{}),
		otelgrpc.WithFilter(func(info *stats.RPCTagInfo) bool { return filter(info.FullMethodName) }))
}

// libraryCalls is [Calls] with otelgrpc.
func libraryCalls(kind trace.SpanKind, from Providers) CallRecorder {
	noPropagation := otelgrpc.WithPropagators(propagation.NewCompositeTextMapPropagator())
	return libraryRecorder{kind: kind, handler: library(kind, from, noPropagation)}
}

func library(kind trace.SpanKind, from Providers, options ...otelgrpc.Option) stats.Handler {
	options = append(options,
		otelgrpc.WithTracerProvider(from.TracerProvider()), otelgrpc.WithMeterProvider(metersOf(kind, from)))
	if kind == trace.SpanKindServer {
		return otelgrpc.NewServerHandler(options...)
	}
	return otelgrpc.NewClientHandler(options...)
}

// libraryRecorder reports the events that gRPC would.
type libraryRecorder struct {
	kind    trace.SpanKind
	handler stats.Handler
}

// Begin implements [CallRecorder].
func (r libraryRecorder) Begin(ctx context.Context, method string, server net.Addr) context.Context {
	ctx = r.handler.TagRPC(ctx, &stats.RPCTagInfo{FullMethodName: method})
	if r.kind == trace.SpanKindServer {
		r.handler.HandleRPC(ctx, &stats.InHeader{LocalAddr: server})
	} else {
		r.handler.HandleRPC(ctx, &stats.OutHeader{Client: true, RemoteAddr: server})
	}
	return ctx
}

// End implements [CallRecorder].
func (r libraryRecorder) End(ctx context.Context, took time.Duration, err error) {
	now := time.Now()
	r.handler.HandleRPC(ctx, &stats.End{BeginTime: now.Add(-took), EndTime: now, Error: err})
}
