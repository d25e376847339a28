package schedule

import "time"

// leastLate is the number of late calls that a backend may have, unless its ceiling is higher.
const leastLate = 1024

// lateCalls counts the calls that stay open after their timeout, because their response is still useful. They take
// no place: a few slow calls, or some that a backend has lost, would otherwise stop all others for a minute.
type lateCalls struct{ count, bytes int }

// Outlast reports whether a call that has timed out may stay open. room is a further limit of such calls. Call
// Done with [TimedOut] in either case, and after true also [Scheduler.Ended].
func (s *Scheduler) Outlast(c *Call, room int) bool {
	small := c.Bytes <= s.limits.Bytes/leastLate // needs no room, so that a few large calls do not exclude it
	if s.overdue.count >= min(max(s.limits.Calls, leastLate), room) || !small && s.overdue.bytes+c.Bytes > s.limits.Bytes {
		return false
	}
	s.overdue.count++
	s.overdue.bytes += c.Bytes
	return true
}

// Ended reports the end of a late call. Its duration teaches nothing, because it is slow by itself or has stood in
// a queue. But while such responses keep coming, the backend works off a queue and needs no scouts, and after the
// last one it is free.
func (s *Scheduler) Ended(now time.Time, c *Call, answered bool) {
	s.advance(now)
	s.overdue.count--
	s.overdue.bytes -= c.Bytes
	if !answered || s.Overtaken(c) {
		return
	}
	s.flights.heard, s.flights.scouts = now, 0
	if s.overdue.count == 0 {
		s.limit.resume()
	}
}

// Overtaken reports whether the backend has answered a later call in time, so that it works.
func (s *Scheduler) Overtaken(c *Call) bool { return s.flights.overtaken(&c.flight) }
