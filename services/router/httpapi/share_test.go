package httpapi

import (
	"context"
	"testing"

	"golang.org/x/sync/semaphore"

	"github.com/skein-mesh/skein/internal/grpccall"
)

// Otherwise a crowd of large batches would wait for each other until their patience ends.
func TestARequestThatWaitsForTheBudgetLetsLargeOnesPass(t *testing.T) {
	const size = largeBody + 1
	s := &share{large: semaphore.NewWeighted(size)}
	ctx := context.WithValue(t.Context(), shareKey{}, s)
	if err := s.enterLarge(ctx, size); err != nil {
		t.Fatal(err)
	}

	err := growClaim(ctx, func(*grpccall.Claim) error {
		entered := s.large.TryAcquire(size)
		if !entered {
			t.Fatal("another request cannot enter meanwhile")
		}
		s.large.Release(size)
		return nil
	})

	entered := s.large.TryAcquire(1)
	if err != nil || entered {
		t.Errorf("got %v; another request can enter afterwards: %t", err, entered)
	}
}
