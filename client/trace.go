package client

import (
	"context"
	"unicode/utf8"

	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/trace"
	"google.golang.org/grpc/metadata"

	routerv1 "github.com/skein-mesh/skein/proto/gen/skein/router/v1"
)

// The names of W3C Trace Context.
const (
	traceparent = "traceparent"
	tracestate  = "tracestate"
)

// Context returns ctx with the trace of a received message, so that your spans of OpenTelemetry
// continue it. It returns ctx itself if the message has no trace.
func (m Message) Context(ctx context.Context) context.Context {
	if m.Traceparent == "" {
		return ctx
	}
	return propagation.TraceContext{}.Extract(ctx, propagation.MapCarrier{traceparent: m.Traceparent, tracestate: m.Tracestate})
}

// withTrace puts the span of ctx into the metadata of a call, unless the caller has set a trace
// there. Instrumentation of gRPC replaces it with its own span.
func withTrace(ctx context.Context) context.Context {
	if !trace.SpanContextFromContext(ctx).IsValid() {
		return ctx
	}
	if md, _ := metadata.FromOutgoingContext(ctx); len(md[traceparent]) > 0 {
		return ctx
	}

	carrier := propagation.MapCarrier{}
	propagation.TraceContext{}.Inject(ctx, carrier)
	pairs := []string{traceparent, carrier[traceparent]}
	if state := carrier[tracestate]; state != "" {
		pairs = append(pairs, tracestate, state)
	}
	return metadata.AppendToOutgoingContext(ctx, pairs...)
}

// moveTrace moves the trace of a caller into its message, because the call of a batch belongs to
// many callers. It returns ctx without the trace.
func moveTrace(ctx context.Context, m *routerv1.PublishRequest) context.Context {
	md, _ := metadata.FromOutgoingContext(withTrace(ctx))
	if len(md[traceparent]) == 0 {
		return ctx
	}

	if m.GetTraceparent() == "" {
		m.Traceparent = traceField(md[traceparent][0])
		if state := md[tracestate]; len(state) > 0 {
			m.Tracestate = traceField(state[0])
		}
	}

	md.Delete(traceparent)
	md.Delete(tracestate)
	return metadata.NewOutgoingContext(trace.ContextWithSpanContext(ctx, trace.SpanContext{}), md)
}

// traceField omits a header that gRPC cannot encode. Backends copy it from the requests of their
// users, and a malformed trace must not fail a publish.
func traceField(header string) string {
	if !utf8.ValidString(header) {
		return ""
	}
	return header
}
