package grpccall

import (
	"context"
	"strings"
	"sync"

	semconv "go.opentelemetry.io/otel/semconv/v1.45.0"
	"go.opentelemetry.io/otel/trace"
	"google.golang.org/genproto/googleapis/rpc/code"
	"google.golang.org/grpc"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"

	"github.com/skein-mesh/skein/internal/telemetry"
)

// TraceOpening gives each stream of a backend a span that ends with the first response. A span
// is exported when it ends, and the stream can last for days.
func TraceOpening(tracer telemetry.Tracer) grpc.StreamServerInterceptor {
	return func(service any, stream grpc.ServerStream, info *grpc.StreamServerInfo, handle grpc.StreamHandler) error {
		method := strings.TrimPrefix(info.FullMethod, "/")
		if !strings.HasPrefix(method, "skein.") || telemetry.IsInternal(method) {
			return handle(service, stream)
		}

		ctx, span := tracer.Begin(stream.Context(), "", method, trace.SpanKindServer)
		if span == nil {
			return handle(service, stream)
		}

		span.SetAttributes(semconv.RPCSystemNameGRPC, semconv.RPCMethod(method))
		if from, ok := peer.FromContext(ctx); ok && from.LocalAddr != nil && from.LocalAddr.Network() == "tcp" {
			span.SetAttributes(telemetry.ServerAttributes(from.LocalAddr.String())...)
		}

		traced := &opening{ServerStream: stream, ctx: ctx, span: span}
		err := handle(service, traced)
		traced.end(err)
		return err
	}
}

// opening is a stream with the span of its opening.
type opening struct {
	grpc.ServerStream

	ctx   context.Context //nolint:containedctx // that of the stream
	span  trace.Span
	ended sync.Once
}

// Context implements [grpc.ServerStream].
func (o *opening) Context() context.Context { return o.ctx }

// SendMsg implements [grpc.ServerStream].
func (o *opening) SendMsg(m any) error {
	o.end(nil)
	return o.ServerStream.SendMsg(m) //nolint:wrapcheck // a status
}

func (o *opening) end(err error) {
	o.ended.Do(func() {
		s := status.Convert(err)
		name := code.Code(s.Code()).String() //nolint:gosec // a small number
		o.span.SetAttributes(semconv.RPCStatusCode(name))
		if telemetry.IsServerFault(s.Code()) {
			telemetry.Fail(o.span, name, s.Message())
		}
		o.span.End()
	})
}
