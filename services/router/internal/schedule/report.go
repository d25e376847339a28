package schedule

import (
	"math/rand/v2"
	"time"

	"github.com/skein-mesh/skein/internal/turns"
)

const (
	minRetry      = time.Second
	maxRetry      = 30 * time.Second
	saturatedFor  = 10 * time.Second // after a refusal
	saturatedWait = 2 * time.Second  // a burst or a planned move causes shorter waits
)

// State describes a scheduler for operators.
type State struct {
	Capacity  float64 // concurrent calls
	InFlight  int
	Rate      float64 // calls per second at the capacity; 0 if unknown
	Latency   time.Duration
	Waiting   [turns.Classes]int
	Bytes     int           // of the calls that wait
	Oldest    time.Duration // the longest wait of a client
	Deferred  int           // refused callers that have yet to return
	Refused   uint64
	Saturated bool
	Workers   int  // that the backend seemed to have when a burst queued in it lately; 0 if none did
	ShedsLoad bool // the backend has lately refused the pushes of several callers while it served others
	Busiest   []turns.Tenant
}

// State returns the current state.
func (s *Scheduler) State(now time.Time) State {
	state := State{
		Capacity:  s.capacity(),
		InFlight:  s.flights.count,
		Rate:      s.rate(),
		Latency:   s.limit.typical.value,
		Bytes:     s.queue.Bytes(),
		Deferred:  s.refusals.updateDeferred(now),
		Refused:   s.refusals.count,
		Busiest:   s.callers.Busiest(now),
		Workers:   s.limit.pool.size(now),
		ShedsLoad: now.Sub(s.rests.fullAt) < reportPoolFor,
	}
	for class := range turns.Classes {
		n, since := s.queue.Waiting(class)
		state.Waiting[class] = n
		if n > 0 && class != turns.Background {
			state.Oldest = max(state.Oldest, now.Sub(since))
		}
	}
	for i, t := range state.Busiest {
		state.Busiest[i].Waiting = s.queue.WaitingFor(t.Caller)
	}
	state.Saturated = state.Oldest > saturatedWait || now.Sub(s.refusals.latest) < saturatedFor
	return state
}

func (s *Scheduler) capacity() float64 {
	return min(max(s.limit.calls, float64(s.limits.MinCalls)), float64(s.limits.Calls))
}

// rate returns the calls per second that the backend can serve. Free places add none while calls wait in it.
func (s *Scheduler) rate() float64 {
	if s.limit.typical.value == 0 {
		return 0
	}
	calls := s.capacity()
	if s.limit.waited() && s.limit.load > 0 {
		calls = min(calls, float64(s.limit.load))
	}
	return calls / s.limit.typical.value.Seconds()
}

// retryAfter returns a random time within which the backend serves half of the deferred callers, so
// that it is never idle. Unless its capacity is known, it may have room at any moment.
func (s *Scheduler) retryAfter(now time.Time, c *Call) time.Duration {
	deferred := s.refusals.updateDeferred(now)
	if deferred == 0 {
		s.refusals.began = now
	}
	longest := maxSilence
	capacityIsKnown := s.limit.state == limited || s.limit.state == measuring
	if capacityIsKnown {
		longest = min(maxSilence+now.Sub(s.refusals.began)/8, maxRetry) // the wait of the last callers adds little to the whole
	}
	backlog := min(float64(deferred+1)/s.rate()/2, longest.Seconds())
	after := max(time.Duration(backlog*float64(time.Second)), minRetry)
	after -= time.Duration(s.refusals.random.Int64N(int64(after / 2)))
	if c.Class != turns.Background {
		s.refusals.due[now.Add(after).Unix()]++
		s.refusals.pending++
	}
	return after
}

// refusals knows how many refused callers are still to come back.
type refusals struct {
	random  *rand.Rand
	due     map[int64]int // callers by the second in which they return
	pending int           // the sum of due
	second  int64         // the earliest one that due can have
	began   time.Time     // since when callers have been deferred
	count   uint64        // of the calls that were not sent
	latest  time.Time     // of those for which a client has waited
}

func newRefusals(seed uint64) refusals {
	random := rand.New(rand.NewPCG(seed, 0)) //nolint:gosec // spreads the retries
	return refusals{random: random, due: map[int64]int{}}
}

func (r *refusals) updateDeferred(now time.Time) int {
	for r.pending > 0 && r.second < now.Unix() {
		r.pending -= r.due[r.second]
		delete(r.due, r.second)
		r.second++
	}
	r.second = now.Unix()
	return r.pending
}
