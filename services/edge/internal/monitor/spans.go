package monitor

import (
	"context"
	"net/http"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/trace"

	"github.com/skein-mesh/skein/internal/telemetry"
	"github.com/skein-mesh/skein/pkg/channel"
	"github.com/skein-mesh/skein/services/edge/internal/protocol"
	"github.com/skein-mesh/skein/services/edge/internal/transport"
)

// traces records the requests of clients.
type traces struct{ tracer telemetry.Tracer }

// SessionTracer returns nil if the process never records, so that sessions skip all work for spans.
func SessionTracer(t telemetry.Tracer) protocol.Recorder {
	if t == (telemetry.Tracer{}) { // any other one may find its collector later
		return nil
	}
	return traces{t}
}

// Record implements [protocol.Recorder].
func (t traces) Record(
	name protocol.SpanName, topic string, within []byte, wait protocol.Wait,
) ([]byte, func(protocol.Report)) {
	if !t.tracer.Records() {
		return nil, nil
	}

	ctx := telemetry.Context(context.Background(), within) //nolint:forbidigo // there is no other context for a message
	var sent time.Time
	if all := wait.Unread + wait.Queued; all >= telemetry.ShortestWait {
		sent = time.Now().Add(-all)
		ctx = telemetry.Earlier(ctx, sent)
	}

	own, span := t.tracer.Begin(ctx, topic, string(name), kindOf(name))
	if span == nil {
		return nil, nil
	}

	telemetry.Waited(own, t.tracer, "edge await read", sent, wait.Unread)
	telemetry.Waited(own, t.tracer, "edge await channel", sent.Add(wait.Unread), wait.Queued)
	return telemetry.Bytes(own), func(r protocol.Report) {
		describe(span, r)
		if r.Link != nil {
			span.AddLink(trace.LinkFromContext(telemetry.Context(ctx, r.Link)))
		}
		span.End()
	}
}

func kindOf(name protocol.SpanName) trace.SpanKind {
	switch name {
	case protocol.PublishSpan:
		return trace.SpanKindProducer
	case protocol.ReplaySpan:
		return trace.SpanKindConsumer
	case protocol.ReadSpan:
		return trace.SpanKindInternal
	default:
		return trace.SpanKindServer
	}
}

func describe(span trace.Span, r protocol.Report) {
	telemetry.SetText(span, telemetry.User, r.User)
	telemetry.SetText(span, telemetry.Connection, r.Connection.Text())
	telemetry.SetText(span, telemetry.Namespace, r.Namespace)
	telemetry.SetText(span, telemetry.Event, r.Event)
	telemetry.SetText(span, telemetry.Key, r.Key)
	telemetry.SetPosition(span, telemetry.Since, r.Since)
	telemetry.SetPosition(span, telemetry.Cursor, r.Start)

	if b := r.Message; b != nil {
		span.SetAttributes(attribute.Int("skein.payload_bytes", len(b.Payload)))
		telemetry.SetText(span, telemetry.Event, b.Event)
		telemetry.SetPosition(span, telemetry.MessageID, b.Position)
		telemetry.SetExcludes(span, b.ExceptUser, b.Except)
	}

	switch none := (channel.Position{}); {
	case r.Err != nil:
		telemetry.Fail(span, r.Code.String(), r.Err.Error())
	case r.Since != none && r.Start != none:
		span.SetAttributes(telemetry.Recovered.Bool(r.Recovered))
	}
}

// paramTrace is the URL parameter for the trace context, because browsers cannot set
// headers of a WebSocket.
const paramTrace = "traceparent"

// ClientTrace adds the trace context of a client's request to ctx.
func ClientTrace(ctx context.Context, r *transport.Request) context.Context {
	if value := r.Params.Get(paramTrace); value != "" {
		return telemetry.FromHeader(ctx, http.Header{"Traceparent": {value}, "Tracestate": {r.Params.Get("tracestate")}})
	}
	return telemetry.FromHeader(ctx, r.Header)
}
