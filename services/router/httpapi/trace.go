package httpapi

import (
	"context"
	"net/http"
	"strings"
	"time"

	"go.opentelemetry.io/contrib/instrumentation/net/http/otelhttp"
	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/trace"
	"go.opentelemetry.io/otel/trace/noop"

	"github.com/skein-mesh/skein/internal/telemetry"
)

// traced gives each sampled call of the API a span. Other requests only pass on the trace of their caller,
// which other services may still record.
func traced(next http.Handler, provider trace.TracerProvider, records func() bool) http.Handler {
	// otelhttp costs as much as half a publish, even for a span that it drops. So it gets only the requests whose span
	// has begun and is recorded.
	tracer := provider.Tracer(otelhttp.ScopeName, trace.WithInstrumentationVersion(otelhttp.Version))
	recorded := otelhttp.NewHandler(next, "",
		otelhttp.WithTracerProvider(begunSpans{}),
		otelhttp.WithPropagators(propagation.NewCompositeTextMapPropagator()),
		otelhttp.WithSpanNameFormatter(spanName))

	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header["Traceparent"] != nil {
			r = r.WithContext(telemetry.FromHeader(r.Context(), r.Header))
		}
		if !records() || !spanned(r) {
			next.ServeHTTP(w, r)
			return
		}

		began := trace.WithTimestamp(otelhttp.StartTimeFromContext(r.Context())) // zero means now
		// otelhttp ends each span that is recorded.
		ctx, span := tracer.Start(r.Context(), spanName("", r), trace.WithSpanKind(trace.SpanKindServer), began)
		r = r.WithContext(ctx)
		if !span.IsRecording() {
			next.ServeHTTP(w, r)
			return
		}

		r.Pattern = routeOf(r) // otelhttp takes http.route from it
		recorded.ServeHTTP(w, r)
	})
}

// begunSpans is a provider whose tracer adds to the span of a context, instead of starting another one.
type begunSpans struct{ noop.TracerProvider }

// Tracer implements [trace.TracerProvider].
func (begunSpans) Tracer(string, ...trace.TracerOption) trace.Tracer { return begunSpan{} }

type begunSpan struct{ noop.Tracer }

// Start implements [trace.Tracer].
func (begunSpan) Start(ctx context.Context, _ string, options ...trace.SpanStartOption) (context.Context, trace.Span) {
	config := trace.NewSpanStartConfig(options...)
	span := trace.SpanFromContext(ctx)
	span.SetAttributes(config.Attributes()...)
	return ctx, span
}

// routeOf returns the path of a request, or "" if the caller has invented it.
func routeOf(r *http.Request) string {
	if _, known := routes[r.URL.Path]; known {
		return r.URL.Path
	}
	return ""
}

// spanName follows the conventions, which allow no text of the caller in it.
func spanName(_ string, r *http.Request) string {
	switch r.Method {
	case http.MethodGet, http.MethodHead, http.MethodPost, http.MethodPut, http.MethodPatch, http.MethodDelete,
		http.MethodOptions, http.MethodConnect, http.MethodTrace, "QUERY":
		return strings.TrimSpace(r.Method + " " + routeOf(r))
	}
	return strings.TrimSpace("HTTP " + routeOf(r))
}

// since lets the span of a request include the time in which its body has arrived, or has waited for memory.
func since(r *http.Request, began time.Time) *http.Request {
	if time.Since(began) < telemetry.ShortestWait {
		return r
	}
	return r.WithContext(otelhttp.ContextWithStartTime(r.Context(), began))
}

type refusalKey struct{}

// tracedRefusals returns a function that responds with an error, in the span that the request would have had.
func (s *screen) tracedRefusals(tel *telemetry.Telemetry) func(http.ResponseWriter, *http.Request, error) {
	refusal := traced(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		err, _ := r.Context().Value(refusalKey{}).(error)
		s.fail(w, r, err)
	}), tel.TracerProvider(), tel.Tracer.Records)
	return func(w http.ResponseWriter, r *http.Request, err error) {
		refusal.ServeHTTP(w, r.WithContext(context.WithValue(r.Context(), refusalKey{}, err)))
	}
}

// spanned is false for streams, whose opening an interceptor records, and for the health checks of load balancers.
func spanned(r *http.Request) bool {
	if routes[r.URL.Path].streamRequest != nil {
		return false
	}
	return strings.HasPrefix(r.URL.Path, "/v1/") || r.Header["Traceparent"] != nil
}
