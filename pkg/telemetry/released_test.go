package telemetry_test

import (
	"io"
	"testing"

	"go.opentelemetry.io/otel/codes"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"

	"github.com/skein-mesh/skein/pkg/telemetry"
)

func TestFailMarksASpanOnlyForAnError(t *testing.T) {
	telemetry.Fail(nil, io.EOF)
	for err, want := range map[error]sdktrace.Status{nil: {}, io.EOF: {Code: codes.Error, Description: "EOF"}} {
		_, span := sdktrace.NewTracerProvider().Tracer("test").Start(t.Context(), "call")
		telemetry.Fail(span, err)
		span.End()
		if got := span.(sdktrace.ReadOnlySpan).Status(); got != want {
			t.Errorf("got %v, want %v", got, want)
		}
	}
}
