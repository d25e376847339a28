package telemetry

import (
	"context"
	"slices"
	"strings"

	"go.opentelemetry.io/otel/attribute"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/trace"
)

// privateExporter removes personal data from all spans of a process, also from those of libraries.
// It keeps the texts that are known to be harmless, so that a new attribute cannot leak anything.
type privateExporter struct{ sdktrace.SpanExporter }

// ExportSpans implements [sdktrace.SpanExporter].
func (e privateExporter) ExportSpans(ctx context.Context, spans []sdktrace.ReadOnlySpan) error {
	private := make([]sdktrace.ReadOnlySpan, len(spans))
	for i, s := range spans {
		private[i] = privateSpan{s}
	}
	return e.SpanExporter.ExportSpans(ctx, private)
}

// harmless reports whether an attribute is a count, a flag, or a text that only Skein or its
// operator chooses.
func harmless(a attribute.KeyValue) bool {
	switch a.Key {
	case Namespace, MessageID, Since, Cursor, Owner, ErrorType,
		APIKey, "db.system.name", "db.namespace", "db.collection.name", "db.operation.name",
		"messaging.system", "messaging.operation.name", "messaging.operation.type", "exception.type",
		"rpc.system.name", "rpc.method", "rpc.status_code",
		"http.request.method", "http.route", "url.template", "url.scheme", "network.protocol.version":
		return true
	case "client.port", "network.peer.port":
		return false
	}

	kind := a.Value.Type()
	return kind == attribute.BOOL || kind == attribute.INT64 || kind == attribute.FLOAT64
}

func onlyHarmless(all []attribute.KeyValue) []attribute.KeyValue {
	return slices.DeleteFunc(slices.Clone(all), func(a attribute.KeyValue) bool { return !harmless(a) })
}

// privateSpan is a span without personal data.
type privateSpan struct{ sdktrace.ReadOnlySpan }

// Name omits the path of an HTTP request that matches no route, because the caller has invented it.
func (s privateSpan) Name() string {
	name := s.ReadOnlySpan.Name()
	routed := slices.ContainsFunc(s.ReadOnlySpan.Attributes(), func(a attribute.KeyValue) bool {
		return a.Key == "http.route"
	})

	if s.SpanKind() == trace.SpanKindServer && strings.Contains(name, " /") && !routed {
		return "HTTP"
	}
	return name
}

// SpanContext implements [sdktrace.ReadOnlySpan].
func (s privateSpan) SpanContext() trace.SpanContext {
	return withoutVendors(s.ReadOnlySpan.SpanContext())
}

// withoutVendors keeps only the trace state by which OpenTelemetry samples. Callers choose the
// other entries, and some tools put the id of the user there.
func withoutVendors(c trace.SpanContext) trace.SpanContext {
	const key = "ot"
	state, _ := trace.TraceState{}.Insert(key, c.TraceState().Get(key)) // stays empty if there is no such entry
	return c.WithTraceState(state)
}

// Attributes implements [sdktrace.ReadOnlySpan].
func (s privateSpan) Attributes() []attribute.KeyValue {
	return onlyHarmless(s.ReadOnlySpan.Attributes())
}

// Status omits the description, because errors quote topics, URLs and the responses of handlers.
func (s privateSpan) Status() sdktrace.Status {
	return sdktrace.Status{Code: s.ReadOnlySpan.Status().Code}
}

// Events implements [sdktrace.ReadOnlySpan].
func (s privateSpan) Events() []sdktrace.Event {
	events := slices.Clone(s.ReadOnlySpan.Events())
	for i := range events {
		events[i].Attributes = onlyHarmless(events[i].Attributes)
	}
	return events
}

// Links implements [sdktrace.ReadOnlySpan].
func (s privateSpan) Links() []sdktrace.Link {
	links := slices.Clone(s.ReadOnlySpan.Links())
	for i := range links {
		links[i].SpanContext = withoutVendors(links[i].SpanContext)
		links[i].Attributes = onlyHarmless(links[i].Attributes)
	}
	return links
}
