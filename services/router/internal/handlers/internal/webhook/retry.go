package webhook

import (
	"context"
	"errors"
	"math/rand/v2"
	"sync"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// The retry policy has the values of the service configuration for gRPC backends.
const (
	maxAttempts    = 3
	initialBackoff = 50 * time.Millisecond
	backoffFactor  = 3
	failureCost    = 10 // successful calls that make up for a failed one
	maxDebt        = 100 * failureCost
)

// retries repeats calls after UNAVAILABLE, but not while many calls fail.
type retries struct {
	mu   sync.Mutex // guards debt
	debt int
}

// do calls attempt until it has a result. With once, it makes only one attempt.
func (r *retries) do(ctx context.Context, once bool, attempt func() error) error {
	for n, backoff := 1, initialBackoff; ; n, backoff = n+1, backoff*backoffFactor {
		err := attempt()
		if !r.allow(err) || once || n == maxAttempts {
			return err
		}
		select {
		case <-ctx.Done():
			return err
		case <-time.After(backoff*4/5 + rand.N(backoff*2/5)): //nolint:gosec // spreads the attempts
		}
	}
}

// allow records the result of an attempt, and reports whether another one may follow.
func (r *retries) allow(err error) bool {
	if errors.As(err, new(UnsentError)) { // it was no load for the backend
		return true
	}
	unavailable := status.Code(err) == codes.Unavailable
	r.mu.Lock()
	defer r.mu.Unlock()
	if unavailable {
		r.debt = min(r.debt+failureCost, maxDebt)
	} else {
		r.debt = max(r.debt-1, 0)
	}
	return unavailable && r.debt < maxDebt/2 && len(status.Convert(err).Details()) == 0 // a detail is Retry-After
}
