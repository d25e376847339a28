package webhook

import (
	"context"
	"crypto/tls"
	"errors"
	"net/http"
	"strconv"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/skein-mesh/skein/internal/descriptors"
)

// UnsentError is the error of a call that the backend has certainly not processed, and that may
// succeed later. It is UNAVAILABLE.
type UnsentError struct{ Message string }

// Error implements error.
func (e UnsentError) Error() string { return e.GRPCStatus().String() }

// GRPCStatus is for [status.FromError].
func (e UnsentError) GRPCStatus() *status.Status { return status.New(codes.Unavailable, e.Message) }

// unanswered returns the error of an attempt without a response. It is an [UnsentError] only if another attempt is
// both safe and useful.
func unanswered(ctx context.Context, path string, sent bool, err error) error {
	switch {
	case sent, misconfigured(err), ctx.Err() != nil && !expired(ctx):
		return interrupted(ctx, "POST "+path+": no response", err)
	case atLimit(err):
		return status.Errorf(codes.ResourceExhausted, "POST %s: %v", path, err)
	}
	return UnsentError{"POST " + path + ": not sent: " + err.Error()}
}

// expired reports whether the time of a call is over. It reads the cause, because a call with overtime has no
// deadline, and is cancelled by a timer instead.
func expired(ctx context.Context) bool {
	return errors.Is(context.Cause(ctx), context.DeadlineExceeded)
}

// misconfigured reports whether an error of a TLS handshake remains until an operator acts.
func misconfigured(err error) bool {
	return errors.As(err, new(*tls.CertificateVerificationError)) || errors.As(err, new(tls.RecordHeaderError))
}

func atLimit(err error) bool { return errors.Is(err, descriptors.ErrLimit) }

// interrupted returns the status of a call whose connection failed, or whose time was over.
func interrupted(ctx context.Context, what string, err error) error {
	switch {
	case expired(ctx):
		return status.Error(codes.DeadlineExceeded, what+" in time")
	case ctx.Err() != nil:
		return status.Error(codes.Canceled, what+" in time")
	}
	return status.Errorf(codes.Unavailable, "%s: %v", what, err)
}

// retryAfter returns the pause that the header Retry-After asks for. It is not positive without one.
func retryAfter(h http.Header) time.Duration {
	if seconds, err := strconv.ParseUint(h.Get("Retry-After"), 10, 32); err == nil {
		return time.Duration(seconds) * time.Second
	}
	if at, err := http.ParseTime(h.Get("Retry-After")); err == nil {
		return time.Until(at)
	}
	return 0
}
