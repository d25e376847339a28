package protocol

import (
	"time"

	"github.com/skein-mesh/skein/internal/conf"
	"github.com/skein-mesh/skein/internal/steps"
)

// Limits are the limits of one connection.
type Limits struct {
	// Channels is the maximum number of joined channels.
	Channels int
	// Unanswered is the number of messages that may wait or have no reply before the client is paused.
	Unanswered int
	// Waiting is the number of bytes at which the client is paused. It covers the joins in progress, the pushes at
	// handlers, and the messages behind them.
	Waiting int
	// AllWaiting limits these bytes for all connections of the edge. Above it, large messages are refused. 0 means no
	// limit.
	AllWaiting int
	// Rate is the maximum number of frames per second, including messages, with bursts of twice that number. Faster
	// clients are read more slowly. 0 means no limit.
	Rate int
	// RefusalDelay delays the error after a token or a handler has rejected a join. Other messages of the client wait,
	// too.
	RefusalDelay time.Duration
	// Grace is the time between the expiry of a token and the end of its channels.
	Grace time.Duration
}

// Validate returns an error for each invalid limit.
func (l Limits) Validate() error {
	var p conf.Problems
	const maxRate = int(time.Second)
	p.Check(l.Channels >= 1, "channels per socket: must be at least 1, got %d", l.Channels)
	p.Check(l.Unanswered >= 1, "unanswered pushes per socket: must be at least 1, got %d", l.Unanswered)
	p.Check(l.Waiting >= 1, "bytes of waiting pushes per socket: must be at least 1, got %d", l.Waiting)
	p.Check(l.Rate >= 0 && l.Rate <= maxRate,
		"messages per second and socket: must be 0 to %d, got %d", maxRate, l.Rate)
	p.Check(l.RefusalDelay >= 0, "delay of a refused join: must not be negative, got %s", l.RefusalDelay)
	p.Check(l.Grace >= 0, "grace of a token: must not be negative, got %s", l.Grace)
	return p.Err()
}

// FinishTime is the time for which the messages of a closed socket are still handled. They can spend a minute of
// it behind a push that has timed out.
const FinishTime = 90 * time.Second

// backpressure says whether the edge reads a client that has many pending messages.
//
// A backlog takes the client from flowing to throttled. That pause also holds up its heartbeats, so it ends at
// [step.pauseEnd], and the client is shedding. It is throttled again if that time moves into the future, and blocked
// if [step.shedIfFull] finds it at its ceiling. Every state returns to flowing when the backlog has shrunk.
type backpressure uint8

const (
	flowing   backpressure = iota // little is pending
	throttled                     // much is pending, so further messages wait in the client
	shedding                      // the pause has ended, so they are read, and refused if they do not fit
	blocked                       // even the refusals that wait for their turn do not fit, so the client is not read
)

// How long heartbeats and other channels can wait behind a backlog.
const (
	// usualThrottle applies while the edge has room for the backlog. It is short enough for timely replies to
	// heartbeats.
	usualThrottle = 4 * time.Second
	// maxThrottle applies otherwise, so that no push of a burst is refused while its client still waits.
	maxThrottle = staleBacklog
)

// throttle pauses a client with too many pending messages, until half of them are done. Many short
// pauses delay a heartbeat as much as a long one, so they share maxThrottle. The client regains that
// time while little is pending.
func (s *step) throttle() {
	wasBacklogged := s.backpressure != flowing
	backlogged := s.full()
	if wasBacklogged {
		backlogged = int(s.pending) > s.Limits.Unanswered/2 || int(s.pendingBytes) > s.Limits.Waiting/2
	}
	// A crowded edge pauses early, so that small messages wait in the client instead of being refused.
	if s.Crowded && s.Waiting() > crowdedBytes/2 && s.pending > 1 {
		backlogged = true
	}

	if backlogged != wasBacklogged {
		p := s.ensurePauses()
		now := s.Now.Sub(s.Start)
		// One formula serves both directions. A new pause is shorter by the time that is not regained yet, and after a
		// pause, the time that was not used need not be regained.
		p.budgetAt = now + maxThrottle - max(p.budgetAt-now, 0)
		s.backpressure = flowing
		if backlogged {
			s.backpressure = throttled
			s.do(Limited{Limit: steps.PushBacklog})
		}
	}

	dependsOnTime := s.backpressure == throttled || s.backpressure == shedding
	if dependsOnTime && !s.closed {
		s.backpressure = throttled
		if s.reachedOrWake(s.pauseEnd()) && !s.holdsLargeJoins() {
			s.backpressure = shedding
		}
	}
}

// pauseEnd returns when the edge resumes reading a client that still has a backlog. The time is later while memory is
// short, so a pause that has ended can begin again.
func (s *step) pauseEnd() time.Time {
	latest := s.Start.Add(s.ensurePauses().budgetAt)
	switch {
	case s.Tight:
		return latest
	case s.Waiting() >= s.burstBytes():
		// The edge holds enough of the backlog for the last second, and the other channels need that time.
		return latest.Add(-time.Second)
	default:
		return latest.Add(usualThrottle - maxThrottle)
	}
}

// holdsLargeJoins reports whether the pause lasts until joins have ended. The edge reads on behind a
// backlog, because further messages only wait in its queue. But a join for another topic would
// start at once, and its call copies the parameters in the edge, the router and the handler. The
// largest join does not count, so that one channel never stops the others.
func (s *step) holdsLargeJoins() bool {
	all, largest := 0, 0
	for _, c := range s.channels {
		if j := c.pendingJoin(); j != nil {
			all += len(j.params.Data)
			largest = max(largest, len(j.params.Data))
		}
	}
	return all-largest >= s.Limits.Waiting
}

// full reports whether the client has reached one of its limits for pending messages.
func (s *step) full() bool {
	return int(s.pending) >= s.Limits.Unanswered || int(s.pendingBytes) >= s.Limits.Waiting
}

// burst limits how many messages a client may send without a pause, as the time that
// they take at the limited rate. minPause is the minimum length of a pause.
const (
	burst    = 2 * time.Second
	minPause = 50 * time.Millisecond
)

// limitRate pauses a client that exceeds the rate. If the client is already paused for
// another reason, the message is counted, and a later message causes the pause.
func (s *step) limitRate() {
	if s.Limits.Rate == 0 {
		return
	}

	now := s.Now.Sub(s.Start)
	s.bucketEmptyAt = max(s.bucketEmptyAt, now) + time.Second/time.Duration(s.Limits.Rate)
	if ahead := s.bucketEmptyAt - now - burst; ahead > 0 && !s.paused() {
		pause := max(ahead, minPause)
		s.do(rateLimited)
		s.do(Limited{Limit: steps.PushRate, Pause: pause})
		s.pauseFor(pause)
	}
}

// pauseFor stops the reading for at least d. It never shortens a pause.
func (s *step) pauseFor(d time.Duration) {
	if !s.closed {
		s.waitUntil = max(s.waitUntil, s.wakeAfter(d).Sub(s.Start))
	}
}

func (Control) apply(s *step) {
	if !s.gone() && !s.broken {
		s.limitRate()
	}
}
