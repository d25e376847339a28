package callstream

import (
	"context"
	"time"

	"go.opentelemetry.io/otel/propagation"
	"google.golang.org/grpc/stats"

	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
)

// instruments gives each call the span and the metrics of a unary gRPC call.
type instruments struct{ stats.Handler }

// begin returns the context with the span of a call.
func (i instruments) begin(ctx context.Context, method string) context.Context {
	return i.TagRPC(ctx, &stats.RPCTagInfo{FullMethodName: method})
}

// end takes the context that begin has returned.
func (i instruments) end(ctx context.Context, began time.Time, err error) {
	i.HandleRPC(ctx, &stats.End{BeginTime: began, EndTime: time.Now(), Error: err})
}

// carrier has the trace context of a call.
type carrier struct{ call *meshv1.HandlerCall }

// Get implements [propagation.TextMapCarrier].
func (c carrier) Get(key string) string {
	if key == "traceparent" {
		return c.call.GetTraceparent()
	}
	return c.call.GetTracestate()
}

// Set implements [propagation.TextMapCarrier].
func (c carrier) Set(key, value string) {
	if key == "traceparent" {
		c.call.Traceparent = value
	} else {
		c.call.Tracestate = value
	}
}

// Keys implements [propagation.TextMapCarrier].
func (carrier) Keys() []string { return propagation.TraceContext{}.Fields() }
