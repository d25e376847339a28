package httpapi

import (
	"context"
	"sync/atomic"

	"golang.org/x/sync/semaphore"
	"google.golang.org/grpc/status"

	"github.com/skein-mesh/skein/internal/grpccall"
)

// share is the memory of one request. It never waits for the budget while it counts among the large requests, because
// those that have their budget may be waiting for exactly that place.
type share struct {
	claim *grpccall.Claim
	large *semaphore.Weighted
	held  atomic.Int64 // bytes of large
}

type shareKey struct{}

// enterLarge waits until a body of that size may be handled. Its error has a gRPC status.
func (s *share) enterLarge(ctx context.Context, size int64) error {
	if size <= largeBody {
		return nil
	}
	if err := s.large.Acquire(ctx, size); err != nil {
		return status.FromContextError(err).Err()
	}
	s.held.Store(size)
	return nil
}

// leaveLarge returns the bytes that it has released. It may be called several times.
func (s *share) leaveLarge() int64 {
	size := s.held.Swap(0)
	if size > 0 {
		s.large.Release(size)
	}
	return size
}

// growClaim lets grow enlarge the claim of the request in ctx. It does nothing for a request whose items need none.
func growClaim(ctx context.Context, grow func(*grpccall.Claim) error) error {
	s, ok := ctx.Value(shareKey{}).(*share)
	if !ok {
		return nil
	}

	size := s.leaveLarge()
	if err := grow(s.claim); err != nil {
		return err
	}
	return s.enterLarge(ctx, size)
}
