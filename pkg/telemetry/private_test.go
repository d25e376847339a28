package telemetry

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"
	"go.opentelemetry.io/otel/trace"
)

func TestPrivateSpansKeepOnlyHarmlessTexts(t *testing.T) {
	exported := tracetest.NewInMemoryExporter()
	sampling, _ := NewSampling(1)
	tracer := NewTracer(sampling, sdktrace.NewSimpleSpanProcessor(privateExporter{exported}))
	_, span := tracer.Begin(t.Context(), "user:ada", "GET /users/ada", trace.SpanKindServer)
	span.SetAttributes(attribute.String("of.a.later.library", "ada"), attribute.StringSlice("list", []string{"ada"}),
		attribute.Int("http.response.status_code", 404), attribute.String("error.type", "push_denied"))
	span.AddLink(trace.Link{SpanContext: span.SpanContext(), Attributes: []attribute.KeyValue{attribute.String("user", "ada")}})
	Fail(span, errors.New("POST http://app/ada failed"))
	span.End()

	got := exported.GetSpans()[0]
	if text := fmt.Sprint(got.Name, got.Attributes, got.Events[0].Attributes, got.Links[0].Attributes, got.Status); strings.Contains(text, "ada") {
		t.Errorf("the span names the user: %s", text)
	}
	if len(got.Attributes) != 2 || got.Status.Code != codes.Error {
		t.Errorf("the span has the attributes %v and the status %v", got.Attributes, got.Status)
	}
}
