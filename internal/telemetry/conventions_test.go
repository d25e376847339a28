package telemetry

import (
	"fmt"
	"testing"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"
)

func TestSpansOfLibrariesGetAnErrorTypeAndValidTexts(t *testing.T) {
	for want, c := range map[string]struct {
		status    codes.Code
		attribute attribute.KeyValue
	}{
		"UNAVAILABLE UNAVAILABLE ": {codes.Error, attribute.String("rpc.status_code", "UNAVAILABLE")},
		"503 503 ":                 {codes.Error, attribute.Int("http.response.status_code", 503)},
		"404 ":                     {codes.Unset, attribute.Int("http.response.status_code", 404)},
		"push_denied ":             {codes.Error, attribute.String("error.type", "push_denied")},
		"/\uFFFD _OTHER ":          {codes.Error, attribute.String("url.path", "/\xff")},
	} {
		exported := tracetest.NewInMemoryExporter()
		_, span := sdktrace.NewTracerProvider(sdktrace.WithSyncer(conventionalExporter{exported})).Tracer("").
			Start(t.Context(), "call")
		span.SetAttributes(c.attribute)
		span.SetStatus(c.status, "")
		span.End()
		got := ""
		for _, a := range exported.GetSpans()[0].Attributes {
			got += fmt.Sprint(a.Value.AsInterface(), " ")
		}
		if got != want {
			t.Errorf("got the values %q, want %q", got, want)
		}
	}
}
