package telemetry

import (
	"context"

	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/trace"
)

// Fail records the error of a span. Both may be nil.
//
// Deprecated: Call RecordError and SetStatus of the span.
func Fail(span trace.Span, err error) {
	if span != nil && err != nil {
		span.RecordError(err)
		span.SetStatus(codes.Error, err.Error())
	}
}

// FromTraceparent is [FromHeader] for the value of the header.
//
// Deprecated: Use [FromHeader].
func FromTraceparent(ctx context.Context, value string) context.Context {
	return propagation.TraceContext{}.Extract(ctx, propagation.MapCarrier{"traceparent": value})
}
