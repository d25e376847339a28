package httpapi

import (
	"context"
	"encoding/json"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"go.opentelemetry.io/contrib/instrumentation/net/http/otelhttp"
	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/trace"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"github.com/skein-mesh/skein/internal/tracing"
	"github.com/skein-mesh/skein/pkg/telemetry"
)

// traced gives each call of the API a span. Other requests only pass on the trace of their caller,
// which other services may still record.
func traced(next http.Handler, tel *telemetry.Telemetry) http.Handler {
	plain := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header["Traceparent"] != nil {
			r = r.WithContext(telemetry.FromHeader(r.Context(), r.Header))
		}
		next.ServeHTTP(w, r)
	})

	recorded := otelhttp.NewHandler(next, "",
		otelhttp.WithTracerProvider(tel.TracerProvider()),
		otelhttp.WithPropagators(propagation.TraceContext{}),
		otelhttp.WithSpanNameFormatter(spanName))

	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if tel.Tracer.Records() && spanned(r) {
			r = r.WithContext(r.Context()) // a copy
			r.Pattern = routeOf(r)         // otelhttp takes http.route from it
			recorded.ServeHTTP(w, r)
		} else {
			plain(w, r)
		}
	})
}

// routes has the paths of the API. None has a variable.
var routes = sync.OnceValue(func() map[string]struct{} { //nolint:gochecknoglobals // a constant
	var api struct{ Paths map[string]struct{} }
	_ = json.Unmarshal(OpenAPI, &api) //nolint:musttag // a test reads it too
	return api.Paths
})

// routeOf returns the path of a request, or "" if the caller has invented it.
func routeOf(r *http.Request) string {
	if _, known := routes()[r.URL.Path]; known {
		return r.URL.Path
	}
	return ""
}

// spanName follows the conventions, which allow no text of the caller in it.
func spanName(_ string, r *http.Request) string {
	method := r.Method
	if !slices.Contains(strings.Fields("GET HEAD POST PUT PATCH DELETE OPTIONS CONNECT TRACE QUERY"), method) {
		method = "HTTP"
	}
	return strings.TrimSpace(method + " " + routeOf(r))
}

// since lets the span of a request include the time in which its body has arrived, or has waited for memory.
func since(r *http.Request, began time.Time) *http.Request {
	if time.Since(began) < tracing.ShortestWait {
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
	}), tel)
	return func(w http.ResponseWriter, r *http.Request, err error) {
		refusal.ServeHTTP(w, r.WithContext(context.WithValue(r.Context(), refusalKey{}, err)))
	}
}

// spanned is false for streams, whose opening the gRPC server records, and for the health checks of load balancers.
func spanned(r *http.Request) bool {
	if r.URL.Path == "/v1/subscribe" || r.URL.Path == "/v1/presence/watch" {
		return false
	}
	return strings.HasPrefix(r.URL.Path, "/v1/") || r.Header["Traceparent"] != nil
}

// sendTrace passes the span of a request to the services.
func sendTrace(ctx context.Context, _ *http.Request) metadata.MD {
	carrier := propagation.MapCarrier{}
	propagation.TraceContext{}.Inject(ctx, carrier)
	return metadata.New(carrier)
}

// openSpans has the recorded spans of the requests in the gateway, by their ids. Only the id crosses the
// in-memory connection, but the check of the API key behind it adds to the span.
type openSpans struct{ byID sync.Map }

// lend makes the span of each request available while next serves it.
func (o *openSpans) lend(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if span := trace.SpanFromContext(r.Context()); span.IsRecording() {
			o.byID.Store(span.SpanContext().SpanID(), span)
			defer o.byID.Delete(span.SpanContext().SpanID())
		}
		next.ServeHTTP(w, r)
	})
}

// restore makes the span of the request the span of its call.
func (o *openSpans) restore(ctx context.Context, req any, _ *grpc.UnaryServerInfo, next grpc.UnaryHandler) (any, error) {
	if caller := trace.SpanContextFromContext(ctx); caller.IsSampled() {
		found, _ := o.byID.Load(caller.SpanID())
		if span, ok := found.(trace.Span); ok {
			ctx = trace.ContextWithSpan(ctx, span)
		}
	}
	return next(ctx, req)
}
