package schedule

import (
	"math/rand/v2"
	"time"

	"github.com/skein-mesh/skein/internal/turns"
)

// Bounds of the time after which a refused caller should try again, before its jitter.
const (
	minRetry   = time.Second
	firstRetry = 2 * time.Second // at the start of an overload, which may be short
	maxRetry   = 30 * time.Second
)

// retryAfter chooses when a refused caller should try again, and counts a client as deferred until then.
func (s *Scheduler) retryAfter(now time.Time, c *Call) time.Duration {
	deferred := s.refusals.updateDeferred(now)
	if deferred == 0 {
		s.refusals.began = now
	}

	// The pause grows with the age of the overload, to which the wait of the last callers then adds little.
	longest := min(firstRetry+now.Sub(s.refusals.began)/8, maxRetry)

	// The pause aims at the time in which the backend serves half of the deferred callers, so that the backend does
	// not run out of work. The jitter keeps callers from returning together.
	backlog := min(float64(deferred+1)/s.rate()/2, longest.Seconds())
	after := max(time.Duration(backlog*float64(time.Second)), minRetry)
	after -= time.Duration(s.refusals.random.Int64N(int64(after / 2)))

	if c.Class != turns.Background {
		s.refusals.due[now.Add(after).Unix()]++
		s.refusals.pending++
	}
	return after
}

// refusals counts the deferred callers: those that were refused, and are still to come back. They are part of the
// backlog although no queue has them. A caller counts until the second of its retry has passed, whether or not it
// returns.
type refusals struct {
	random  *rand.Rand
	due     map[int64]int // deferred callers, by the Unix second in which they return
	pending int           // the sum of due
	second  int64         // the earliest second that due can have
	began   time.Time     // since when callers have been deferred without a break

	count  uint64    // all calls that the scheduler has refused
	latest time.Time // when it last refused one for which a client was waiting
}

func newRefusals(seed uint64) refusals {
	random := rand.New(rand.NewPCG(seed, 0)) //nolint:gosec // spreads the retries
	return refusals{random: random, due: map[int64]int{}}
}

// updateDeferred forgets the callers whose time has passed, and returns the number of the others.
func (r *refusals) updateDeferred(now time.Time) int {
	for r.pending > 0 && r.second < now.Unix() {
		r.pending -= r.due[r.second]
		delete(r.due, r.second)
		r.second++
	}
	r.second = now.Unix()
	return r.pending
}
