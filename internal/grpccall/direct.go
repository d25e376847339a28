package grpccall

import (
	"context"
	"log/slog"
	"time"

	"go.opentelemetry.io/otel/trace"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/skein-mesh/skein/internal/telemetry"
)

// Direct returns the interceptor for calls of the service as a function. Like a gRPC server, it measures each call
// and logs its errors. The context needs the incoming metadata and the peer. The caller records the span.
func (c Chain) Direct(tel *telemetry.Telemetry) grpc.UnaryServerInterceptor {
	measure := telemetry.Calls(trace.SpanKindServer, tel.WithoutCallSpans())
	all := LogErrors(tel.Log)
	for _, l := range c.links {
		if l.unary != nil {
			all = nest(all, l.unary)
		}
	}

	return func(ctx context.Context, req any, info *grpc.UnaryServerInfo, handle grpc.UnaryHandler) (any, error) {
		began := time.Now()
		resp, err := all(ctx, req, info, handle)
		measure.End(measure.Begin(ctx, info.FullMethod, nil), time.Since(began), err)
		return resp, err
	}
}

// directStream is like [Chain.Direct] for streams. It records the span of their opening.
func (c Chain) directStream(tel *telemetry.Telemetry) grpc.StreamServerInterceptor {
	all := TraceOpening(tel.Tracer)
	for _, l := range c.links {
		if l.stream != nil {
			all = nestStream(all, l.stream)
		}
	}
	return all
}

func nestStream(outer, inner grpc.StreamServerInterceptor) grpc.StreamServerInterceptor {
	return func(service any, stream grpc.ServerStream, info *grpc.StreamServerInfo, handle grpc.StreamHandler) error {
		return outer(service, stream, info, func(service any, stream grpc.ServerStream) error {
			return inner(service, stream, info, handle)
		})
	}
}

func nest(outer, inner grpc.UnaryServerInterceptor) grpc.UnaryServerInterceptor {
	return func(ctx context.Context, req any, info *grpc.UnaryServerInfo, handle grpc.UnaryHandler) (any, error) {
		return outer(ctx, req, info, func(ctx context.Context, req any) (any, error) {
			return inner(ctx, req, info, handle)
		})
	}
}

// LogErrors logs calls that failed because of an error in the server.
func LogErrors(log *slog.Logger) grpc.UnaryServerInterceptor {
	return func(ctx context.Context, req any, info *grpc.UnaryServerInfo, handler grpc.UnaryHandler) (any, error) {
		resp, err := handler(ctx, req)
		switch status.Code(err) { //nolint:exhaustive // other codes are not errors of the server
		case codes.Internal, codes.Unknown, codes.DataLoss:
			log.ErrorContext(ctx, "call failed", "method", info.FullMethod, "error", err)
		}
		return resp, err
	}
}
