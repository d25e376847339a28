package schedule

import (
	"slices"
	"time"

	"github.com/skein-mesh/skein/internal/turns"
)

const (
	// Overtime is how long a call stays open after its timeout. With the default timeout, the call then ends before
	// the 60 s at which many proxies give up.
	Overtime = 53 * time.Second

	leastLate = 1024       // late calls that a backend may have, unless its ceiling is higher
	firstRoom = 3          // late calls that even a small pool is likely to have room for
	cutPause  = 3 * moment // in which a backend shows whether a cut has helped
)

// lateCalls has the calls that stay open after their timeout. They take no place, but they borrow the workers or
// database connections of the backend, whose number is unknown. docs/decisions/0046-slow-pushes.md has the reasons.
type lateCalls struct {
	// open has the late calls, the oldest first, and bytes is their size.
	open  []*Call
	bytes int
	// room is the number of calls that may borrow without a sign that the backend can spare them. Late responses
	// raise it, and a cut lowers it. It starts anew when no call has been late since used, for a whole overtime.
	room int
	used time.Time
	// reserved counts the retries that have their turn, and are not late yet. They count against room.
	reserved int
	// cut is when the router last closed calls. Until wary, only room counts, because the backend that has just
	// answered others would otherwise fill up again.
	cut, wary time.Time
	// trials is the budget for trials, which was last refilled at used.
	trials float64
}

// advance notes that a call is late, or wants to be.
func (l *lateCalls) advance(now time.Time, ceiling int) {
	if len(l.open)+l.reserved == 0 && now.Sub(l.used) > Overtime {
		l.room, l.trials = firstRoom, 1
	}
	l.room = max(min(l.room, ceiling-1), 1)
	l.trials = max(l.trials, min(l.trials+float64(now.Sub(l.used))/float64(trialPause), 1))
	l.used = now
}

func (l *lateCalls) hasRoom() bool { return len(l.open)+l.reserved < l.room }

func (l *lateCalls) remove(c *Call) {
	if i := slices.Index(l.open, c); i >= 0 {
		l.open, l.bytes = slices.Delete(l.open, i, i+1), l.bytes-c.Bytes
	}
}

// Outlast reports whether a call that has timed out may stay open. most is a further limit of such calls. Call
// Done with [TimedOut] in either case. After true, call [Scheduler.Ended] too; a decision may close the call first.
func (s *Scheduler) Outlast(now time.Time, c *Call, most int) bool {
	l := &s.overdue
	l.advance(now, s.limits.Calls)
	s.flights.vacate(&c.flight)
	small := c.Bytes <= s.limits.Bytes/leastLate // needs no room, so that a few large calls do not exclude it
	fits := len(l.open) < min(max(s.limits.Calls, leastLate), most) && (small || l.bytes+c.Bytes <= s.limits.Bytes)
	sameChannel := func(other *Call) bool { return c.Live && other.Channel == c.Channel }
	if !fits || slices.ContainsFunc(l.open, sameChannel) || !s.canSpare(now, c) {
		return false
	}
	l.open, l.bytes = append(l.open, c), l.bytes+c.Bytes
	s.unreserve(c)
	return true
}

// canSpare reports whether the backend probably serves others although a call stays open.
func (s *Scheduler) canSpare(now time.Time, c *Call) bool {
	l := &s.overdue
	switch {
	case s.starves(now):
		l.room, l.wary = min(l.room, len(l.open)), now.Add(Overtime)
		return false
	case c.role == trial:
		return l.hasRoom() && s.Overtaken(c)
	case c.role == turn || l.hasRoom():
		return true
	case now.Before(l.wary):
		return false
	}
	// Nobody repeats a live call, so closing it on a mere guess would lose its broadcasts.
	return s.Overtaken(c) || s.flights.responded.Sub(c.flight.sent) > c.Timeout/2 ||
		c.Live && len(l.open) < s.limits.Calls-1
}

// starves reports whether the late calls seem to keep the backend from answering others.
func (s *Scheduler) starves(now time.Time) bool {
	if len(s.overdue.open) == 0 {
		return false
	}
	oldest := s.overdue.open[0]
	patience := s.patience(oldest.Timeout)
	if now.Sub(s.flights.responded) < patience {
		// The backend answers, but too few calls. A late call that only stands in its queue takes nothing from them.
		return s.flights.reached.Sub(oldest.flight.sent) > patience && s.limit.queues && s.limit.backlog()
	}
	for e := s.flights.places.Back(); e != nil; e = e.Prev() {
		// A call that belongs to the same burst, or to a kind that is slow anyway, proves nothing.
		f, _ := e.Value.(*flight)
		later := f.asked.Sub(oldest.flight.asked) > patience || s.Overtaken(oldest) && f.asked.After(s.flights.responded)
		slow := f.kind.late.After(s.flights.reached) && now.Sub(f.kind.late) < Overtime
		if later && !slow && !f.retry && !s.flights.overtaken(f) && now.Sub(f.sent) >= patience {
			return true
		}
	}
	return false
}

// patience returns the time after which a call that is not slow should have its response.
func (s *Scheduler) patience(timeout time.Duration) time.Duration {
	return min(max(overdue(s.limit.typical.value), timeout*2/5), timeout*4/5)
}

// reclaim closes half of the late calls if they starve others: the least useful ones, and of these the newest. One
// call always stays, so that slow messages finish one after another, even if the backend has only one worker.
func (s *Scheduler) reclaim(now time.Time) {
	l := &s.overdue
	if len(l.open) < 2 || now.Sub(l.cut) < cutPause || !s.starves(now) {
		return
	}
	l.room, l.cut, l.wary = (len(l.open)+1)/2, now, now.Add(Overtime)
	ranked := slices.SortedStableFunc(slices.Values(l.open), func(a, b *Call) int { return b.worth() - a.worth() })
	for _, c := range ranked[l.room:] {
		l.remove(c)
		s.decisions = append(s.decisions, Decision{Call: c, Close: true})
	}
}

// worth ranks a late call by what its end would lose: nothing, the work so far, or the broadcasts.
func (c *Call) worth() int {
	switch {
	case c.Class != turns.Push || c.role == trial:
		return 0
	case !c.Live:
		return 1
	}
	return 2
}

// Ended reports the end of a late call. Its duration teaches nothing, because it is slow by itself or has stood in
// a queue. But while such responses keep coming, the backend works off a queue and needs no scouts, and after the
// last one it is free.
func (s *Scheduler) Ended(now time.Time, c *Call, answered bool) {
	s.advance(now)
	l := &s.overdue
	l.advance(now, s.limits.Calls)
	l.remove(c)
	if !answered {
		return
	}
	s.flights.responded = now
	growth := 1
	if !s.Overtaken(c) { // nobody else seems to need the backend
		s.flights.heard, s.flights.scouts = now, 0
		c.flight.kind.late, growth = now, 3
		if len(l.open) == 0 {
			s.limit.resume()
		}
	}
	if l.room < 4*(len(l.open)+l.reserved+1) { // room that is not used proves nothing
		l.room += growth
	}
}

// Overtaken reports whether the backend has answered a later call in time, so that it works.
func (s *Scheduler) Overtaken(c *Call) bool { return s.flights.overtaken(&c.flight) }
