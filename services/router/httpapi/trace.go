package httpapi

import (
	"context"
	"net/http"

	"go.opentelemetry.io/contrib/instrumentation/net/http/otelhttp"
	"go.opentelemetry.io/otel/propagation"
	"google.golang.org/grpc/metadata"

	"github.com/skein-mesh/skein/pkg/telemetry"
)

// traced gives each request a span. Streams have none, because they last for hours.
func traced(next http.Handler, tel *telemetry.Telemetry) http.Handler {
	if !tel.Tracer.Records() { // other services may still record the trace of the caller
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.Header["Traceparent"] != nil && spanned(r) {
				r = r.WithContext(telemetry.FromHeader(r.Context(), r.Header))
			}
			next.ServeHTTP(w, r)
		})
	}
	return otelhttp.NewHandler(next, "",
		otelhttp.WithTracerProvider(tel.TracerProvider()),
		otelhttp.WithPropagators(propagation.TraceContext{}),
		otelhttp.WithSpanNameFormatter(func(_ string, r *http.Request) string { return r.Method + " " + r.URL.Path }),
		otelhttp.WithFilter(spanned))
}

func spanned(r *http.Request) bool {
	return r.URL.Path != "/v1/subscribe" && r.URL.Path != "/v1/presence/watch"
}

// sendTrace passes the span of a request to the services.
func sendTrace(ctx context.Context, _ *http.Request) metadata.MD {
	carrier := propagation.MapCarrier{}
	propagation.TraceContext{}.Inject(ctx, carrier)
	return metadata.New(carrier)
}
