package grpccall

import (
	"context"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/keepalive"

	"github.com/skein-mesh/skein/internal/failure"
)

// ConnectionTimes returns the options with which a client gives up a silent server, and reconnects.
func ConnectionTimes(t *failure.Timeout) []grpc.DialOption {
	limit := t.Extend(failure.Connection)
	pauses := backoff.Config{BaseDelay: 100 * time.Millisecond, Multiplier: 1.6, Jitter: 0.2, MaxDelay: time.Second}

	return []grpc.DialOption{
		Pings(t),
		grpc.WithConnectParams(grpc.ConnectParams{Backoff: pauses, MinConnectTimeout: limit}),
	}
}

// Pings returns the part of [ConnectionTimes] that gives up an established connection.
func Pings(t *failure.Timeout) grpc.DialOption {
	return grpc.WithKeepaliveParams(keepalive.ClientParameters{
		Time: 10 * time.Second, Timeout: t.Extend(failure.Connection), PermitWithoutStream: true,
	})
}

// StreamTimes returns the option that applies [failure.With] to the streams of a server.
func StreamTimes(t *failure.Timeout) grpc.ServerOption {
	return grpc.ChainStreamInterceptor(
		func(service any, stream grpc.ServerStream, _ *grpc.StreamServerInfo, handle grpc.StreamHandler) error {
			return handle(service, timedStream{stream, failure.With(stream.Context(), t)})
		})
}

type timedStream struct {
	grpc.ServerStream

	ctx context.Context
}

// Context implements [grpc.ServerStream].
func (s timedStream) Context() context.Context { return s.ctx }

// PortClosed reports whether a call failed because nothing listens at its address. gRPC keeps only the text of
// that error.
func PortClosed(err error) bool {
	return err != nil && strings.Contains(err.Error(), "connection refused")
}
