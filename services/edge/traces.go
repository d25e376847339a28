package edge

import (
	"context"
	"net/http"

	"go.opentelemetry.io/otel/trace"

	"github.com/skein-mesh/skein/pkg/telemetry"
	"github.com/skein-mesh/skein/services/edge/handshake"
)

// traces records the requests of clients. It implements [session.Tracer].
type traces struct{ telemetry.Tracer }

// Begin implements [session.Tracer].
func (t traces) Begin(within []byte, topic, name string) (own []byte, end func(error)) {
	ctx := telemetry.Context(context.Background(), within) //nolint:forbidigo // there is no other context for a message
	ctx, span := t.Tracer.Begin(ctx, topic, name, trace.SpanKindServer)
	if span == nil {
		return nil, nil
	}
	return telemetry.Bytes(ctx), func(failed error) {
		telemetry.Fail(span, failed)
		span.End()
	}
}

// paramTrace is the URL parameter for the trace context, because browsers cannot set
// headers of a WebSocket.
const paramTrace = "traceparent"

// within adds the trace context of a client's request to ctx, if clients are trusted.
func (e *Edge) within(ctx context.Context, r *handshake.Request) context.Context {
	if !e.cfg.TraceClients {
		return ctx
	}
	if value := r.Params.Get(paramTrace); value != "" {
		return telemetry.FromHeader(ctx, http.Header{"Traceparent": {value}, "Tracestate": {r.Params.Get("tracestate")}})
	}
	return telemetry.FromHeader(ctx, r.Header)
}
