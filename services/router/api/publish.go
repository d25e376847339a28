package api

import (
	"context"
	"net/http"
	"time"

	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/trace"

	"github.com/skein-mesh/skein/pkg/telemetry"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
	routerv1 "github.com/skein-mesh/skein/proto/gen/skein/router/v1"
	"github.com/skein-mesh/skein/services/router/exchange"
)

// publish passes a message of a backend to the exchange, and records a span if the
// message is traced. origin receives the outcome with the seq of m.
func (s *Server) publish(ctx context.Context, origin exchange.Origin, m *meshv1.Publish) {
	b := m.GetBroadcast()
	ctx, span := s.tracer.Begin(ctx, b.GetTopic(), "router publish", trace.SpanKindProducer)
	if span != nil {
		origin = traced{origin, span}
	}
	b.Trace = telemetry.Bytes(ctx)
	b.PublishedUs = uint64(max(time.Now().UnixMicro(), 0))
	s.exchange.Publish(exchange.FromBackend, origin, m)
}

// traceOf returns ctx with the trace context of a message, if it has a valid one.
func traceOf(ctx context.Context, m *routerv1.PublishRequest) context.Context {
	if m.GetTraceparent() == "" {
		return ctx
	}
	return telemetry.FromHeader(ctx, http.Header{"Traceparent": {m.GetTraceparent()}, "Tracestate": {m.GetTracestate()}})
}

// traced ends the span of a publish when its outcome arrives. It implements
// [exchange.Origin].
type traced struct {
	exchange.Origin

	span trace.Span
}

// Done implements [exchange.Origin].
func (t traced) Done(seq uint64, o exchange.Outcome) {
	if s := explain(o); s != nil {
		t.span.SetStatus(codes.Error, s.Message())
	}
	t.span.End()
	t.Origin.Done(seq, o)
}
