// Package schedule limits the requests that a router has open at one handler, and queues the other calls. It has no
// clock, lock or I/O: the caller reports events with their time, and then carries out the result of [Scheduler.Decide].
//
// The operator states the limit, and nothing changes it. What the scheduler measures only chooses the times of retries
// (retry.go), and informs operators (report.go, history.go). Package turns orders the calls that wait.
// docs/decisions/0038-calling-handlers.md has the reasons.
package schedule

import (
	"time"

	"github.com/skein-mesh/skein/internal/turns"
)

// Limits are the options of a scheduler.
type Limits struct {
	Calls int // number of places, each for one open request; at least 1
	Bytes int // of the calls that wait; together with the open ones, twice as much
}

// Call is one call of a handler. The scheduler keeps it from Submit until it is refused, withdrawn or done.
type Call struct {
	Class   turns.Class
	Caller  turns.Caller
	Bytes   int
	Retried bool      // it is a push that its client sends again after a timeout
	Repeats bool      // it is such a retry, and the earlier call has ended without a response
	Latest  time.Time // when it is refused if it still waits
	Owner   any       // the caller's own data, which the scheduler never reads

	entry *turns.Entry[*Call] // nil unless it has waited
	sent  time.Time
	load  int  // the open requests when it was sent, including itself
	late  bool // it has stayed open after its timeout
	slow  bool // it counts in [Scheduler.slow]
}

// Outcome is the way in which a call that was sent has ended.
type Outcome int

// Outcomes of calls.
const (
	Answered Outcome = iota // the backend has worked on it
	Busy                    // the backend has refused it
	Dropped                 // its connection has ended without a response
	Failed                  // for any other reason, including a timeout
)

// Decision sends or refuses a call that waits.
type Decision struct {
	Call       *Call
	RetryAfter time.Duration // 0 sends the call
}

// Scheduler schedules the calls of one router to one handler. A call waits until a place is free, and has that place
// until [Scheduler.Done], even if it is late. A Scheduler is not safe for concurrent use.
//
// A late call is a push that stays open after its timeout; see [Scheduler.Outlast]. Any other call is closed then, but
// many backends still finish its work. If its retries were closed too, that work would pile up until no call ends in
// time. So a call that [Call.Repeats] first waits in held. It enters the queue only while slow is less than half of the
// places, so that it could stay open after its timeout.
type Scheduler struct {
	limits    Limits
	queue     turns.Queue[*Call]
	held      turns.Queue[*Call] // the calls that repeat, before they enter queue
	decisions []Decision         // those that Decide has yet to return

	open, openBytes int
	late            int            // of the open calls
	lateOf          map[string]int // the late calls by user, across tenants; it has no zero counts
	slow            int            // retried pushes that are late, or that repeat and have left held

	// No call is sent or refused because of these.
	mean     time.Duration // of the latest calls that were answered in time; 0 before the first
	refusals refusals
	history  history
	callers  turns.Census
}

// New returns a scheduler. seed spreads the times of retries.
func New(limits Limits, seed uint64) *Scheduler {
	return &Scheduler{limits: limits, lateOf: map[string]int{}, refusals: newRefusals(seed)}
}

// SetLimits replaces the limits. Calls that wait or are open stay.
func (s *Scheduler) SetLimits(limits Limits) { s.limits = limits }

// Submit adds a call, and reports whether it is sent at once. Otherwise a decision follows.
func (s *Scheduler) Submit(now time.Time, c *Call) bool {
	s.callers.Count(now, c.Caller)
	if !s.fitsInMemory(c) {
		s.refuse(now, c)
		return false
	}
	if s.queue.Len() == 0 && s.hasPlace() && !c.Repeats {
		s.begin(now, c)
		return true
	}

	c.entry = &turns.Entry[*Call]{
		Value: c, Class: c.Class, Caller: c.Caller, Bytes: c.Bytes, Arrived: now, Latest: c.Latest,
	}
	s.queueOf(c).Add(c.entry)
	for s.queue.Len()+s.held.Len() > 1 && s.waitingBytes() > s.limits.Bytes {
		larger := &s.queue
		if s.held.Bytes() > s.queue.Bytes() {
			larger = &s.held
		}
		s.refuse(now, larger.Shed().Value)
	}
	return false
}

func (s *Scheduler) queueOf(c *Call) *turns.Queue[*Call] {
	if c.Repeats && !c.slow {
		return &s.held
	}
	return &s.queue
}

func (s *Scheduler) waitingBytes() int { return s.queue.Bytes() + s.held.Bytes() }

// smallCall is the size up to which a call always fits, so that a few large ones that hang do not block the handler.
const smallCall = 32 << 10

func (s *Scheduler) fitsInMemory(c *Call) bool {
	if s.open == 0 || c.Bytes <= smallCall {
		return true
	}
	return s.openBytes+s.waitingBytes()+c.Bytes <= 2*s.limits.Bytes
}

// Withdraw removes a call that waits. It returns false if the call has a decision already.
func (s *Scheduler) Withdraw(c *Call) bool {
	queued := c.entry != nil && c.entry.Queued()
	if queued {
		s.queueOf(c).Remove(c.entry)
		s.setSlow(c, false)
	}
	return queued
}

// Outlast reports whether a push that has timed out may stay open. Otherwise the caller must close it, so that blocked
// pushes leave places to others. That costs a push little if its client retries it, whereas a plain push loses its
// broadcasts, and is therefore closed only if its own user has too many.
func (s *Scheduler) Outlast(c *Call) bool {
	half := s.half()
	if s.lateOf[c.Caller.User] >= half || c.Retried && s.late >= half {
		return false
	}

	c.late = true
	s.late++
	s.lateOf[c.Caller.User]++
	s.setSlow(c, c.Retried)
	return true
}

func (s *Scheduler) half() int { return max(s.limits.Calls/2, 1) }

func (s *Scheduler) setSlow(c *Call, slow bool) {
	if c.slow {
		s.slow--
	}
	if slow {
		s.slow++
	}
	c.slow = slow
}

// meanOf smooths the mean duration: it is a moving average, in which each call has the weight 1/meanOf.
const meanOf = 16

// Done frees the place of a call. After Busy, it returns the time after which the caller should try again.
func (s *Scheduler) Done(now time.Time, c *Call, outcome Outcome) (retryAfter time.Duration) {
	s.open--
	s.openBytes -= c.Bytes
	s.setSlow(c, false)
	if c.late {
		s.endLate(c)
		return 0
	}

	s.history.ended(now, c, outcome)
	took := max(now.Sub(c.sent), 1)
	switch {
	case outcome == Busy:
		return s.retryAfter(now, c)
	case outcome == Answered && s.mean == 0:
		s.mean = took
	case outcome == Answered:
		s.mean += (took - s.mean) / meanOf
	}
	return 0
}

func (s *Scheduler) endLate(c *Call) {
	s.late--
	s.lateOf[c.Caller.User]--
	if s.lateOf[c.Caller.User] == 0 {
		delete(s.lateOf, c.Caller.User)
	}
}

// Decide returns the decisions since its last call, which are valid until the next call of a method. Call it after each
// event, and at wake unless that is zero.
func (s *Scheduler) Decide(now time.Time) (_ []Decision, wake time.Time) {
	for s.held.Len() > 0 && s.slow < s.half() {
		e := s.held.Next()
		e.Arrived = now // edges pace their moves by the waits in queue
		s.setSlow(e.Value, true)
		s.queue.Add(e)
	}
	for s.queue.Len() > 0 && s.hasPlace() {
		e := s.queue.Next()
		s.history.waited(now, e.Value, now.Sub(e.Arrived))
		s.begin(now, e.Value)
		s.decisions = append(s.decisions, Decision{Call: e.Value})
	}

	for _, q := range []*turns.Queue[*Call]{&s.queue, &s.held} {
		for e := q.Expired(now); e != nil; e = q.Expired(now) {
			s.refuse(now, e.Value)
		}
		if q.Len() > 0 && (wake.IsZero() || q.Expiry().Before(wake)) {
			wake = q.Expiry()
		}
	}

	decisions := s.decisions
	s.decisions = s.decisions[:0]
	return decisions, wake
}

func (s *Scheduler) hasPlace() bool { return s.open < s.limits.Calls }

func (s *Scheduler) begin(now time.Time, c *Call) {
	s.open++
	s.openBytes += c.Bytes
	c.sent = now
	c.load = s.open
}

func (s *Scheduler) refuse(now time.Time, c *Call) {
	lacksPlace := s.queueOf(c) == &s.queue // a held call waits for slow messages, which more places would not mend
	s.setSlow(c, false)
	s.refusals.count++
	if lacksPlace && c.Class != turns.Background {
		s.refusals.latest = now
		s.history.current(now).refused++
	}
	s.decisions = append(s.decisions, Decision{Call: c, RetryAfter: s.retryAfter(now, c)})
}
