package client

import (
	"context"
	"errors"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// endedError is the last error of a call that was cancelled or ran out of time. It keeps the text and the gRPC status
// of that error, which say why the earlier attempts have failed.
type endedError struct {
	error

	reason error // context.Canceled or context.DeadlineExceeded
}

// Is is for [errors.Is].
func (e endedError) Is(target error) bool { return errors.Is(e.reason, target) }

// Unwrap is for [errors.As].
func (e endedError) Unwrap() error { return e.error }

// withContextError lets the final error of a call match the error of its context.
func withContextError(ctx context.Context, err error) error {
	switch {
	case ctx.Err() != nil:
		return endedError{err, ctx.Err()}
	case status.Code(err) == codes.DeadlineExceeded: // the router can notice the deadline first
		return endedError{err, context.DeadlineExceeded}
	}
	return err
}

// awaitPassedDeadline lets ctx end if its deadline has passed. The router knows that deadline too, and can end a stream
// before the timer of ctx has run.
func awaitPassedDeadline(ctx context.Context) {
	deadline, set := ctx.Deadline()
	if set && !time.Now().Before(deadline) {
		<-ctx.Done()
	}
}
