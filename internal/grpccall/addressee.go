package grpccall

import (
	"context"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
)

const addresseeName = "skein-addressee-bin" // the suffix allows any characters

// To returns a context whose streams are for the process id. With "", they are for any process.
func To(ctx context.Context, id string) context.Context {
	return metadata.AppendToOutgoingContext(ctx, addresseeName, id)
}

// CheckAddressee lets the server of the process id reject streams for other processes.
//
// After a crash, a process with a new id can have the same address, and others connect to both ids
// until gossip reports the failure. Each stream for the earlier id would replace the right one.
func CheckAddressee(id string) grpc.ServerOption {
	return Stream(func(service any, stream grpc.ServerStream, _ *grpc.StreamServerInfo, handle grpc.StreamHandler) error {
		for _, want := range metadata.ValueFromIncomingContext(stream.Context(), addresseeName) {
			if want != "" && want != id {
				return status.Errorf(codes.FailedPrecondition, "the address belongs to %q instead of %q", id, want)
			}
		}
		return handle(service, stream)
	})
}
