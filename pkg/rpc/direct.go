package rpc

import (
	"context"
	"time"

	"go.opentelemetry.io/otel/trace"
	"google.golang.org/grpc"
	"google.golang.org/grpc/stats"

	"github.com/skein-mesh/skein/internal/tracing"
	"github.com/skein-mesh/skein/pkg/apikey"
	"github.com/skein-mesh/skein/pkg/telemetry"
)

// Direct returns what a server with [Security.Gate] does around a unary call, for requests of
// another protocol that call the service as a function: metrics, the log of errors, and the check
// of the key. The context needs the incoming metadata and the peer. The caller records the span.
func (s Security) Direct(rules apikey.Rules, tel *telemetry.Telemetry) grpc.UnaryServerInterceptor {
	measure := tracing.Calls(trace.SpanKindServer, tel.WithoutCallSpans())
	logged := logUnary(tel.Log)
	gate := s.keys.Gate(rules, s.tls != nil, s.refusals)
	return func(ctx context.Context, req any, info *grpc.UnaryServerInfo, handler grpc.UnaryHandler) (any, error) {
		began := time.Now()
		resp, err := logged(ctx, req, info, func(ctx context.Context, req any) (any, error) {
			if s.refusals == nil {
				return handler(ctx, req)
			}
			return gate.Unary(ctx, req, info, handler)
		})
		measure.HandleRPC(measure.TagRPC(ctx, &stats.RPCTagInfo{FullMethodName: info.FullMethod}), &stats.End{BeginTime: began, EndTime: time.Now(), Error: err})
		return resp, err
	}
}
