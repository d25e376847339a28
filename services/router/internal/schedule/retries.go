package schedule

import (
	"cmp"
	"time"
)

const (
	trialPause         = 10 * time.Second // between trials that get no response
	failuresBeforeRest = 3                // a restart of the backend can end two calls of a message
	maxRest            = time.Minute
	maxDoublings       = 3 // of the overtime of a message whose calls keep getting no response
)

// role says why a call of a message may be sent.
type role int

const (
	ordinary role = iota // no earlier call has timed out
	turn                 // the earlier calls have ended, and the backend has room for another late one
	trial                // the message may only have been lost, or held up by others, and then succeeds quickly
)

// Message is what the calls of a push with a key have shown. The zero value is a new message.
type Message struct {
	// Open counts the calls that were permitted, and have not finished. It is 2 only during a trial.
	Open int
	// Unfinished is set if the latest call has ended without a result, so that the client will try again.
	Unfinished bool
	// failures counts the calls that had their time, but brought no result that counts. slow is set if the backend
	// answered others during the latest of them.
	failures int
	slow     bool
	// began is when the first call was permitted. changed is when the latest one was permitted or has finished.
	began, changed time.Time
	// rests is the time before which no call follows. With outage, the backend had answered nobody since began, so
	// the message is not to blame, and the next response to anybody ends the rest.
	rests  time.Time
	outage bool
}

// Permit reports whether a message gets a call now, and sets the times of that call. A retry counts as late after a
// part of its timeout, so that it can be closed before others fail. After true, call [Scheduler.Finished].
func (s *Scheduler) Permit(now time.Time, m *Message, c *Call) bool {
	l, answers := &s.overdue, s.flights.responded
	if now.Before(m.rests) && (!m.outage || !answers.After(m.began)) {
		return false
	}
	if m.Open+m.failures > 0 {
		l.advance(now, s.limits.Calls)
		// Only the second call of a message can be a trial.
		lost := m.Open == 1 && now.Sub(m.changed) >= c.Timeout || m.Open == 0 && !m.slow && answers.After(m.changed)
		switch {
		case s.starves(now):
			return false
		case m.Open == 0 && (l.hasRoom() || m.slow && now.After(l.wary)):
			c.role, c.reserved, l.reserved = turn, true, l.reserved+1
		case lost && m.Open+m.failures == 1 && l.trials >= 1:
			c.role, l.trials = trial, l.trials-1
		default:
			return false
		}
		if m.slow {
			c.Overtime <<= min(max(m.failures+1-failuresBeforeRest, 0), maxDoublings)
		}
		patience := s.patience(c.Timeout)
		c.Timeout, c.Overtime = patience, c.Overtime+c.Timeout-patience
	}
	m.began = cmp.Or(m.began, now)
	c.flight.asked = m.began
	if m.Open++; m.Open == 1 {
		m.changed = now
	}
	return true
}

// Finished reports the end of a permitted call, even of one that was not sent. outcome is Answered for any final
// result, TimedOut if the call has had its time, and otherwise Failed. The backend has asked for retryAfter.
func (s *Scheduler) Finished(now time.Time, m *Message, c *Call, outcome Outcome, retryAfter time.Duration) {
	m.Open, m.Unfinished = m.Open-1, outcome != Answered
	s.unreserve(c)
	rest, took := retryAfter, now.Sub(c.flight.sent)
	if c.role == trial {
		rest = max(rest, minRetry)
		if outcome == Answered && took < c.Timeout { // so that many lost calls are repaired at once
			s.overdue.trials += 3
		}
	}
	if outcome == TimedOut || outcome == Answered && c.role == trial {
		m.failures++
		m.slow, m.changed = s.Overtaken(c), now
		if m.failures >= failuresBeforeRest { // the backend may have only one worker, and gets most of its time back
			rest = max(rest, 2*took)
		}
	}
	if until := now.Add(min(rest, maxRest)); rest > 0 && until.After(m.rests) {
		m.rests, m.outage = until, retryAfter == 0 && !s.flights.responded.After(m.began)
	}
}

func (s *Scheduler) unreserve(c *Call) {
	if c.reserved {
		c.reserved = false
		s.overdue.reserved--
	}
}

// Retry reports whether an earlier call of the same message has timed out.
func (c *Call) Retry() bool { return c.role != ordinary }
