// Package addressee keeps a stream from reaching another process than the one it is for.
//
// After a crash, a process with a new id can have the same address, and others connect to both ids
// until gossip reports the failure. Each stream for the earlier id would replace the right one.
package addressee

import (
	"context"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
)

const header = "skein-addressee-bin" // the suffix allows any characters

// With returns a context whose streams are for the process id. With "", they are for any process.
func With(ctx context.Context, id string) context.Context {
	return metadata.AppendToOutgoingContext(ctx, header, id)
}

// Check lets the server of the process id reject streams for other processes.
func Check(id string) grpc.ServerOption {
	return grpc.ChainStreamInterceptor(func(service any, stream grpc.ServerStream, _ *grpc.StreamServerInfo, handle grpc.StreamHandler) error {
		for _, want := range metadata.ValueFromIncomingContext(stream.Context(), header) {
			if want != "" && want != id {
				return status.Errorf(codes.FailedPrecondition, "the address belongs to %q instead of %q", id, want)
			}
		}
		return handle(service, stream)
	})
}
