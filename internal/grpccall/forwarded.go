package grpccall

import (
	"context"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// Forwarded returns the error of a forwarded call as its caller should get it. A process closes its connection to a
// member that has left, and gRPC then reports the calls on it as cancelled, which no caller would retry.
func Forwarded(ctx context.Context, err error) error {
	if status.Code(err) == codes.Canceled && ctx.Err() == nil {
		return status.Error(codes.Unavailable, "the process that was serving this call has left the fleet; try again")
	}
	return err
}
