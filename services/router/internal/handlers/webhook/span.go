package webhook

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"strconv"

	semconv "go.opentelemetry.io/otel/semconv/v1.45.0"
	"go.opentelemetry.io/otel/trace"
	"google.golang.org/grpc/status"

	"github.com/skein-mesh/skein/internal/conf"
	"github.com/skein-mesh/skein/internal/telemetry"
	"github.com/skein-mesh/skein/services/router/internal/handlers/pool"
)

// attemptSpan is the span of one request, by OpenTelemetry's conventions for HTTP clients. It is nil
// outside of a recorded trace.
type attemptSpan struct {
	trace.Span

	status int // 0 without a response
}

// beginSpan makes a new span the parent in the header of req.
func beginSpan(ctx context.Context, at endpoint, req *pool.Request) *attemptSpan {
	parent := trace.SpanFromContext(ctx)
	if !parent.IsRecording() {
		return nil
	}

	port := map[string]string{"http": "80", "https": "443"}[req.URL.Scheme]
	number, _ := strconv.Atoi(cmp.Or(req.URL.Port(), port)) // a URL has only digits there
	ctx, span := parent.TracerProvider().Tracer("skein").Start(ctx, "POST "+at.Path,
		trace.WithSpanKind(trace.SpanKindClient), trace.WithAttributes(
			semconv.HTTPRequestMethodPost, semconv.URLTemplate(at.Path),
			semconv.URLFull(conf.RedactForTraces(req.URL.String())),
			semconv.ServerAddress(req.URL.Hostname()), semconv.ServerPort(number)))
	if at.resent > 0 {
		span.SetAttributes(semconv.HTTPRequestResendCount(at.resent))
	}

	req.Header = fields(req.Header).withTrace(ctx)
	return &attemptSpan{Span: span}
}

func (s *attemptSpan) responded(resp pool.Response) {
	if s == nil {
		return
	}

	s.status = resp.Status
	s.SetAttributes(semconv.HTTPResponseStatusCode(resp.Status), semconv.NetworkProtocolVersion(resp.Version))
}

func (s *attemptSpan) end(err error) {
	if s == nil {
		return
	}

	switch {
	case err == nil:
	case s.status >= http.StatusMultipleChoices:
		telemetry.Fail(s, strconv.Itoa(s.status), status.Convert(err).Message())
	case errors.As(err, new(InvalidError)):
		telemetry.Fail(s, "invalid_response", err.Error())
	default:
		telemetry.Fail(s, status.Code(err).String(), status.Convert(err).Message())
	}
	s.End()
}
