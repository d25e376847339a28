// Package schedule decides when a router sends a call to a handler, and which calls it refuses.
// It has no clock, lock or I/O: the caller reports events with their time, and then carries out
// the result of [Scheduler.Decide].
//
//	capacity.go  how many calls the backend can work on, from the time that they take
//	baseline.go  how long they take without a queue
//	habits.go    which delays are no queue
//	flights.go   which calls it probably works on now
//	retry.go     when a refused caller should try again
//	state.go     what operators see
//
// Package turns orders the calls that wait. docs/decisions/0038-scheduling-calls.md has the reasons.
package schedule

import (
	"time"

	"github.com/skein-mesh/skein/internal/turns"
)

// Limits are the options of a scheduler.
type Limits struct {
	Calls    int // ceiling of the capacity
	MinCalls int // floor of the capacity; may be 0
	Bytes    int // of the calls that wait; together with the calls in flight, twice as much
}

// Call is one call. The scheduler keeps it from Submit until it is refused, withdrawn or done.
type Call struct {
	Class    turns.Class
	Caller   turns.Caller
	Kind     string // calls of one kind take about equally long
	Bytes    int
	Timeout  time.Duration // as configured
	Deadline time.Time     // after which a response is useless
	Owner    any           // for the caller

	entry  turns.Entry[*Call]
	flight flight
}

// Outcome is the way in which a call that was sent has ended.
type Outcome int

// Outcomes of calls.
const (
	Answered  Outcome = iota // the backend has worked on it
	TimedOut                 // the backend may still work on it
	Abandoned                // the caller has left, and the backend may still work on it
	Busy                     // the backend has refused it because of its load
	Failed                   // its duration says nothing about the load
)

// Decision sends or refuses a call.
type Decision struct {
	Call       *Call
	RetryAfter time.Duration // 0 sends the call
}

// maxEntryWait limits the wait of joins and connects, because phoenix.js gives up after 10 s.
const maxEntryWait = 5 * time.Second

// Scheduler schedules the calls of one router to one handler.
type Scheduler struct {
	limits    Limits
	queue     turns.Queue[*Call]
	capacity  capacity
	flights   flights
	retries   retries
	pressure  pressure
	activity  activity
	paced     time.Time // below a capacity of one call, the end of the pause after the latest call
	decisions []Decision
}

// New returns a scheduler that knows nothing about its backend. seed spreads the times of retries.
func New(limits Limits, seed uint64) *Scheduler {
	s := &Scheduler{capacity: newCapacity(), retries: newRetries(seed)}
	s.SetLimits(limits)
	return s
}

// SetLimits replaces the limits. Calls that wait or are in flight stay.
func (s *Scheduler) SetLimits(limits Limits) {
	s.limits, s.capacity.floor, s.capacity.ceiling = limits, float64(limits.MinCalls), float64(limits.Calls)
}

// Submit adds a call.
func (s *Scheduler) Submit(now time.Time, c *Call) {
	s.activity.count(now, c.Caller)
	s.capacity.advance(now)
	k := s.capacity.kind(c.Kind, c.Class)
	c.flight = flight{kind: k}
	// Small calls need no room, so that a few large ones that hang do not block the handler.
	fits := s.flights.bytes == 0 || c.Bytes <= s.limits.Bytes/s.limits.Calls || s.flights.bytes+s.queue.Bytes()+c.Bytes <= 2*s.limits.Bytes
	switch {
	case !fits, k.paused.After(now.Add(maxBusyPause)), c.Deadline.Sub(now) < min(k.mean, c.Timeout/2):
		s.refuse(now, c)
		return
	case s.queue.Len() == 0 && s.admits(now, c.Class == turns.Push):
		s.send(now, c)
		return
	}
	c.entry = turns.Entry[*Call]{Value: c, Class: c.Class, Caller: c.Caller, Bytes: c.Bytes, Arrived: now, Latest: latest(now, c, k)}
	if !c.entry.Latest.After(now) || c.entry.Latest.Before(s.pressure.paused) {
		s.refuse(now, c)
		return
	}
	s.queue.Add(&c.entry)
	for s.queue.Len() > 1 && s.queue.Bytes() > s.limits.Bytes {
		s.refuse(now, s.queue.Shed().Value)
	}
}

// latest returns the last moment at which a call can be sent and still finish.
func latest(now time.Time, c *Call, k *kind) time.Time {
	reserve := c.Timeout / 4
	switch {
	case k.mean == 0, c.Class == turns.Background:
		reserve = c.Timeout / 2
	case c.Class == turns.Push:
		reserve = c.Timeout / 10
	}
	at := c.Deadline.Add(-min(max(reserve, k.longest()), c.Timeout*9/10))
	if c.Class == turns.Join || c.Class == turns.Connect {
		return earliest(at, now.Add(maxEntryWait))
	}
	return at
}

// Withdraw removes a call that waits. It returns false if the call has a decision already.
func (s *Scheduler) Withdraw(c *Call) bool {
	queued := c.entry.Queued()
	if queued {
		s.queue.Remove(&c.entry)
	}
	return queued
}

// Done reports the end of a call that was sent. asked is the pause that the backend has asked for, or 0.
// After Busy, it returns the time after which the caller should try again.
func (s *Scheduler) Done(now time.Time, c *Call, outcome Outcome, asked time.Duration) (retryAfter time.Duration) {
	f := &c.flight
	took, placed, held := now.Sub(f.sent), s.flights.placed(), s.flights.end(c)
	switch outcome {
	case Answered:
		s.pressure.answered()
		f.kind.paused = time.Time{}
		s.flights.answered(now, f)
		s.capacity.answered(now, f, placed)
		if limit := s.capacity.allowed(); limit < 1 {
			s.paced = now.Add(min(time.Duration(float64(took)*(1/limit-1)), c.Timeout/4))
		}
	case TimedOut:
		if held && took >= c.Timeout/2 { // otherwise the wait at the router has left it too little time
			s.capacity.shrink(1)
		}
		if held {
			s.flights.haunt(f, now.Add(max(c.Timeout, 8*s.capacity.typical)))
		}
	case Abandoned:
		if held {
			s.flights.haunt(f, f.sent.Add(f.kind.longest()))
		}
	case Busy:
		if s.pressure.busy(now, c.Caller, asked) {
			s.capacity.shrink(1)
			f.kind.paused = now.Add(min(asked, maxPause))
		}
		return max(asked, s.retryAfter(now))
	case Failed:
	}
	return 0
}

// Decide returns the decisions since its last call, which are valid until the next call of a
// method. Call it after each event, and at wake unless that is zero.
func (s *Scheduler) Decide(now time.Time) (_ []Decision, wake time.Time) {
	s.capacity.advance(now)
	s.flights.advance(now)
	for e := s.queue.Expired(now); e != nil; e = s.queue.Expired(now) {
		s.refuse(now, e.Value)
	}
	for s.queue.Len() > 0 {
		if pushes, _ := s.queue.Waiting(turns.Push); !s.admits(now, pushes > 0) {
			break
		}
		s.send(now, s.queue.Next().Value)
	}
	if s.queue.Len() > 0 {
		s.capacity.round.backlog = s.queue.Len()
		wake = s.queue.Expiry()
		for _, at := range [...]time.Time{s.paced, s.pressure.paused, s.flights.stalls(s.capacity.typical), s.flights.vacated(), s.capacity.probeEnds()} {
			if at.After(now) {
				wake = earliest(wake, at)
			}
		}
	}
	decisions := s.decisions
	s.decisions = s.decisions[:0]
	return decisions, wake
}

// admits reports whether one more call may be sent now. An urgent call does not wait for the pause
// between two calls.
func (s *Scheduler) admits(now time.Time, urgent bool) bool {
	switch {
	case now.Before(s.pressure.paused), s.flights.all() >= s.limits.Calls:
		return false
	case s.flights.placed() < s.places():
		return urgent || !now.Before(s.paced)
	}
	return !now.Before(s.flights.stalls(s.capacity.typical))
}

func (s *Scheduler) places() int { return max(int(s.capacity.allowed()), 1) }

// send sends a call, unless the backend has asked for a pause of its kind.
func (s *Scheduler) send(now time.Time, c *Call) {
	if now.Before(c.flight.kind.paused) {
		s.refuse(now, c)
		return
	}
	s.flights.begin(now, c, s.flights.placed() >= s.places())
	s.capacity.sent(&c.flight, s.flights.placed())
	s.decisions = append(s.decisions, Decision{Call: c})
}

func (s *Scheduler) refuse(now time.Time, c *Call) {
	s.activity.refused++
	after := max(s.retryAfter(now), s.pressure.paused.Sub(now), c.flight.kind.paused.Sub(now))
	if c.Class != turns.Background {
		s.activity.refusedAt = now
		s.retries.expect(now, after)
	}
	s.decisions = append(s.decisions, Decision{Call: c, RetryAfter: after})
}

// retryAfter returns a time for one refused caller.
func (s *Scheduler) retryAfter(now time.Time) time.Duration {
	longest := maxRetry
	switch {
	case s.flights.extras > 1 || s.capacity.typical == 0: // the backend may return at any moment
		longest = stalledRetry
	case s.capacity.growing(): // the rate says little
		longest = 2 * minRetry
	}
	return s.retries.after(now, s.capacity.rate(), longest)
}

func earliest(a, b time.Time) time.Time {
	if b.Before(a) {
		return b
	}
	return a
}
