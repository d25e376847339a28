package callstream

import (
	"go.opentelemetry.io/otel/propagation"

	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
)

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
