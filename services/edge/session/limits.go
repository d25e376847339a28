package session

import (
	"sync/atomic"
	"time"

	"github.com/skein-mesh/skein/pkg/conf"
)

// Limits are the limits of one session.
type Limits struct {
	Channels     int           // maximum number of joined channels
	Unanswered   int           // maximum number of pushes without a reply; above it, the client is not read
	Waiting      int           // maximum size of the pushes that wait for handlers, and of the messages that wait for joins, in bytes; above it, the client is not read
	Rate         int           // maximum number of frames per second, including messages, with bursts of twice that number; faster clients are read more slowly. 0 means no limit
	RefusalDelay time.Duration // delay of the error after a token or a handler rejected a join; other messages of the client wait, too
	Grace        time.Duration // time between the expiry of a token and the end of its channels
}

// DefaultLimits returns the default limits. The limit of channels is the same as in
// Phoenix. Normal clients do not reach the other limits.
func DefaultLimits() Limits {
	return Limits{Channels: 100, Unanswered: 1000, Waiting: 256 << 10, Rate: 2000, Grace: 30 * time.Second}
}

// Validate returns an error for each invalid limit.
func (l Limits) Validate() error {
	var p conf.Problems
	const maxRate = int(time.Second)
	p.Check(l.Channels >= 1, "channels per socket: must be at least 1, got %d", l.Channels)
	p.Check(l.Unanswered >= 1, "unanswered pushes per socket: must be at least 1, got %d", l.Unanswered)
	p.Check(l.Waiting >= 1, "bytes of waiting pushes per socket: must be at least 1, got %d", l.Waiting)
	p.Check(l.Rate >= 0 && l.Rate <= maxRate, "messages per second and socket: must be 0 to %d, got %d", maxRate, l.Rate)
	p.Check(l.RefusalDelay >= 0, "delay of a refused join: must not be negative, got %s", l.RefusalDelay)
	p.Check(l.Grace >= 0, "grace of a token: must not be negative, got %s", l.Grace)
	return p.Err()
}

// throttle pauses a client with too many pushes without a reply, until half of them
// have one.
func (s *Session) throttle() {
	limits := &s.shared.limits
	if int(s.unanswered.Load()) < limits.Unanswered && int(s.waiting.Load()) < limits.Waiting {
		return
	}
	if !s.throttled.Load() {
		s.readPause.begin(s.conn)
		s.throttled.Store(true)
	}
	s.unthrottle() // replies may have arrived before throttled was set
}

func (s *Session) unthrottle() {
	limits := &s.shared.limits
	if int(s.unanswered.Load()) <= limits.Unanswered/2 && int(s.waiting.Load()) <= limits.Waiting/2 &&
		s.throttled.Load() && s.throttled.CompareAndSwap(true, false) {
		s.continueReleased()
		s.readPause.end(s.conn)
	}
}

// answered records the end of a push with the given size.
func (s *Session) answered(size int32) {
	s.unanswered.Add(-1)
	if size > 0 {
		s.waiting.Add(-size)
	}
	s.unthrottle()
}

// burst limits how many messages a client may send without a pause, as the time that
// they take at the limited rate. minPause is the minimum length of a pause.
const (
	burst    = 2 * time.Second
	minPause = 50 * time.Millisecond
)

// pace pauses a client that exceeds the rate. If the client is already paused for
// another reason, the message is counted, and a later message causes the pause.
func (s *Session) pace() {
	rate := s.shared.limits.Rate
	if rate == 0 {
		return
	}
	now := int64(time.Since(s.shared.startTime))
	s.due = max(s.due, now) + int64(time.Second)/int64(rate)
	ahead := time.Duration(s.due-now) - burst
	if ahead <= 0 || s.readPause.busy() {
		return
	}
	s.shared.counts.add(paced)
	s.readPause.begin(s.conn)
	time.AfterFunc(max(ahead, minPause), func() { s.readPause.end(s.conn) })
}

// readPause counts the reasons for which the client is not read. Any goroutine may use it.
type readPause struct{ reasons atomic.Int32 }

func (g *readPause) begin(conn Conn) { g.change(conn, 1) }

func (g *readPause) end(conn Conn) { g.change(conn, -1) }

// change repeats its call of conn if another goroutine has changed the state in the meantime,
// so that the last call is always the right one.
func (g *readPause) change(conn Conn, by int32) {
	for paused := g.reasons.Add(by) > 0; ; paused = !paused {
		if paused {
			conn.Pause()
		} else {
			conn.Resume()
		}
		if paused == g.busy() {
			return
		}
	}
}

func (g *readPause) busy() bool { return g.reasons.Load() > 0 }
