package handlers

import (
	"math/rand/v2"
	"sync"
	"time"

	"github.com/skein-mesh/skein/services/router/internal/handlers/schedule"
)

// queue gives the scheduler of one backend a lock, a clock and a timer, because the scheduler has none of its own.
// Calls use it from their own goroutines, and wait for their verdicts outside the lock.
//
// The timer fires no later than the scheduler has requested. It is never postponed, because an early step is harmless.
type queue struct {
	limits func() schedule.Limits

	mu        sync.Mutex // guards the fields below
	scheduler *schedule.Scheduler
	timer     *time.Timer // nil until it is first needed
	wake      time.Time   // when timer fires; zero if it does not run
}

// verdict receives the decision about a call: 0 to send it, or else the time until a retry. The channel has room for
// its one value, so a send under the lock never blocks.
type verdict = chan time.Duration

func newQueue(limits func() schedule.Limits) *queue {
	return &queue{limits: limits, scheduler: schedule.New(limits(), rand.Uint64())} //nolint:gosec // spreads the retries
}

// submit adds a call, and returns nil if it may be sent at once. After that, or after the verdict to
// send it, the caller must call done.
func (q *queue) submit(c *schedule.Call) (decided verdict) {
	q.step(func(now time.Time) {
		if !q.scheduler.Submit(now, c) {
			decided = make(verdict, 1)
			c.Owner = decided
		}
	})
	return decided
}

// withdraw removes a call that waits. It returns false if the call has its verdict.
func (q *queue) withdraw(c *schedule.Call) (removed bool) {
	q.step(func(time.Time) { removed = q.scheduler.Withdraw(c) })
	return removed
}

// done returns the slot of a call. If the backend was busy, the result is the time until a retry.
func (q *queue) done(c *schedule.Call, o schedule.Outcome) (retryAfter time.Duration) {
	q.step(func(now time.Time) { retryAfter = q.scheduler.Done(now, c, o) })
	return retryAfter
}

// outlast reports whether a push may stay open after its timeout. The caller must call done in both cases.
func (q *queue) outlast(c *schedule.Call) (stays bool) {
	q.step(func(time.Time) { stays = q.scheduler.Outlast(c) })
	return stays
}

func (q *queue) state() (s schedule.State, limits schedule.Limits) {
	q.step(func(now time.Time) { s = q.scheduler.State(now) })
	return s, q.limits()
}

// step runs event under the lock, with the current limits, and carries out the decisions that follow.
func (q *queue) step(event func(now time.Time)) {
	q.mu.Lock()
	defer q.mu.Unlock()

	now := time.Now()
	q.scheduler.SetLimits(q.limits())
	event(now)
	q.decide(now)
}

// decide carries out the decisions of the scheduler. The caller holds mu.
func (q *queue) decide(now time.Time) {
	decisions, wake := q.scheduler.Decide(now)
	for _, d := range decisions {
		decided, _ := d.Call.Owner.(verdict)
		decided <- d.RetryAfter
	}
	clear(decisions)

	if wake.IsZero() {
		return
	}
	firesInTime := !q.wake.IsZero() && !wake.Before(q.wake)
	if firesInTime {
		return
	}

	q.wake = wake
	if q.timer == nil {
		q.timer = time.AfterFunc(wake.Sub(now), func() {
			q.step(func(time.Time) { q.wake = time.Time{} })
		})
	} else {
		q.timer.Reset(wake.Sub(now))
	}
}
