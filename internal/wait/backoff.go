package wait

import (
	"cmp"
	"math"
	"math/rand/v2"
	"time"
)

// Backoff computes growing pauses between attempts. It belongs to one goroutine.
type Backoff struct {
	First, Max time.Duration // before the random part
	Factor     float64       // from one pause to the next; 0 means 2

	// A pause is randomly shorter or longer by up to these shares, so that
	// callers that have failed together do not try again together.
	Shorter, Longer float64

	Failures int // in a row; set it to 0 after a success
}

// Next counts a failure, and returns the pause after it.
func (b *Backoff) Next() time.Duration {
	growth := math.Pow(cmp.Or(b.Factor, 2), float64(b.Failures))
	pause := min(float64(b.First)*growth, float64(b.Max))
	b.Failures++
	return Jitter(time.Duration(pause), b.Shorter, b.Longer)
}

// Jitter makes d randomly shorter or longer, by up to the given shares of it.
func Jitter(d time.Duration, shorter, longer float64) time.Duration {
	share := rand.Float64()*(shorter+longer) - shorter //nolint:gosec // it only spreads the load
	return d + time.Duration(share*float64(d))
}
