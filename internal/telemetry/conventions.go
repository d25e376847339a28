package telemetry

import (
	"context"
	"slices"
	"strings"
	"unicode/utf8"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"

	"github.com/skein-mesh/skein/internal/conf"
)

// conventionalExporter gives all spans of a process what OpenTelemetry requires and its libraries leave out: the
// type of an error, errors without credentials, and texts in UTF-8. A single path or header with other bytes would
// fail a whole batch.
type conventionalExporter struct{ sdktrace.SpanExporter }

// ExportSpans implements [sdktrace.SpanExporter].
func (e conventionalExporter) ExportSpans(ctx context.Context, spans []sdktrace.ReadOnlySpan) error {
	corrected := make([]sdktrace.ReadOnlySpan, len(spans))
	for i, s := range spans {
		corrected[i] = conventionalSpan{s}
	}
	return e.SpanExporter.ExportSpans(ctx, corrected)
}

type conventionalSpan struct{ sdktrace.ReadOnlySpan }

// Attributes implements [sdktrace.ReadOnlySpan].
func (s conventionalSpan) Attributes() []attribute.KeyValue {
	all := s.ReadOnlySpan.Attributes()
	typed, kind := false, "_OTHER"
	for i, a := range all {
		switch a.Key {
		case ErrorType:
			typed = true
		case "rpc.status_code", "http.response.status_code":
			kind = a.Value.String()
		}

		if a.Value.Type() == attribute.STRING && !utf8.ValidString(a.Value.AsString()) {
			all = slices.Clone(all)
			all[i] = a.Key.String(strings.ToValidUTF8(a.Value.AsString(), "\uFFFD"))
		}
	}

	if !typed && s.ReadOnlySpan.Status().Code == codes.Error {
		return append(slices.Clip(all), ErrorType.String(kind))
	}
	return all
}

// Status hides credentials. The error of a handler call names its URL, and becomes the status of every span up to the
// edge, also of those that libraries record.
func (s conventionalSpan) Status() sdktrace.Status {
	status := s.ReadOnlySpan.Status()
	status.Description = strings.ToValidUTF8(conf.RedactForTraces(status.Description), "\uFFFD")
	return status
}
