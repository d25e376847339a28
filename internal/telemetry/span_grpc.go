package telemetry

import (
	"context"
	"sync"

	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/trace"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/stats"
)

// GRPC is [Calls] for a real gRPC client or server. The trace context travels in the metadata of every call, but only
// the methods that filter accepts get a span and a metric. It must accept a bounded set of names.
func GRPC(kind trace.SpanKind, from Providers, filter func(method string) bool) stats.Handler {
	return &grpcCalls{calls: newCalls(kind, from), filter: filter}
}

type grpcCalls struct {
	*calls

	filter   func(method string) bool
	accepted sync.Map // has the methods that filter has accepted; callers could invent any number of others
}

// TagRPC implements [stats.Handler].
func (g *grpcCalls) TagRPC(ctx context.Context, info *stats.RPCTagInfo) context.Context {
	if g.kind == trace.SpanKindServer {
		ctx = extract(ctx)
	}

	if g.measures(info.FullMethodName) {
		ctx = g.Begin(ctx, info.FullMethodName, nil)
	} else {
		// ctx may belong to an enclosing call that is measured. End must not record this call as that one.
		ctx = context.WithValue(ctx, seriesKey{}, nil)
	}

	if g.kind == trace.SpanKindClient {
		ctx = inject(ctx)
	}
	return ctx
}

// HandleRPC implements [stats.Handler].
func (g *grpcCalls) HandleRPC(ctx context.Context, event stats.RPCStats) {
	switch event := event.(type) {
	case *stats.InHeader:
		if !event.Client {
			g.noteServer(ctx, event.LocalAddr)
		}
	case *stats.OutHeader:
		if event.Client {
			g.noteServer(ctx, event.RemoteAddr)
		}
	case *stats.End:
		g.End(ctx, event.EndTime.Sub(event.BeginTime), event.Error)
	}
}

// TagConn implements [stats.Handler].
func (*grpcCalls) TagConn(ctx context.Context, _ *stats.ConnTagInfo) context.Context { return ctx }

// HandleConn implements [stats.Handler].
func (*grpcCalls) HandleConn(context.Context, stats.ConnStats) {}

func (g *grpcCalls) measures(method string) bool {
	_, known := g.accepted.Load(method)
	if known {
		return true
	}

	if !g.filter(method) {
		return false
	}
	g.accepted.Store(method, nil)
	return true
}

// extract continues the trace of a caller. It reads only two keys, because gRPC would copy all the metadata.
func extract(ctx context.Context) context.Context {
	parent := metadata.ValueFromIncomingContext(ctx, "traceparent")
	if len(parent) == 0 {
		return ctx
	}

	state := metadata.ValueFromIncomingContext(ctx, "tracestate")
	return propagation.TraceContext{}.Extract(ctx, metadataCarrier{"traceparent": parent, "tracestate": state})
}

// inject passes the trace on to the server.
func inject(ctx context.Context) context.Context {
	if !trace.SpanContextFromContext(ctx).IsValid() {
		return ctx
	}

	outgoing, exists := metadata.FromOutgoingContext(ctx)
	if !exists {
		outgoing = metadata.MD{}
	}
	propagation.TraceContext{}.Inject(ctx, metadataCarrier(outgoing))
	return metadata.NewOutgoingContext(ctx, outgoing)
}

type metadataCarrier metadata.MD

// Get implements [propagation.TextMapCarrier].
func (c metadataCarrier) Get(key string) string {
	if len(c[key]) == 0 {
		return ""
	}
	return c[key][0]
}

// Set implements [propagation.TextMapCarrier].
func (c metadataCarrier) Set(key, value string) { c[key] = []string{value} }

// Keys implements [propagation.TextMapCarrier].
func (metadataCarrier) Keys() []string { return propagation.TraceContext{}.Fields() }
