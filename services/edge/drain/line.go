package drain

import (
	"iter"
	"math/rand/v2"
	"time"

	"github.com/skein-mesh/skein/services/edge/transport"
)

const (
	walkPause = 250 * time.Millisecond // between two searches for candidates
	walkKeeps = 10 * time.Second       // maximum age of the candidates
	walkTakes = 1024                   // maximum number of candidates
)

// line closes connections without pending requests one after the other.
type line struct {
	// Static after construction.
	reason reason
	conns  iter.Seq[Conn]
	end    func(Conn, reason) bool
	admit  func(time.Time, Conn) bool // reports whether handlers have room for a client; may be nil
	pause  time.Duration              // minimum time between two searches
	limit  int                        // maximum number of candidates

	pace    pace
	waiting []Conn    // candidates in their order
	walked  time.Time // time of the last search
}

// step closes up to limit connections that may allows, at the given rate. It returns the
// time until the next step.
func (l *line) step(now time.Time, limit uint64, rate float64, may func(transport.Info) bool) time.Duration {
	for limit > 0 {
		if wait := l.pace.wait(now, rate); wait > 0 {
			return wait
		}

		c := l.first(now, limit, may)
		if c == nil {
			return l.pause
		}

		if l.admit != nil {
			admitted := l.admit(now, c)
			if !admitted {
				return tick
			}
		}

		next := take(&l.waiting)
		closed := l.end(next, l.reason)
		if closed {
			l.pace.took(now, rate, 0.5+rand.Float64()) //nolint:gosec // jitter
			limit--
		}
	}
	return forever
}

// first returns the first candidate without pending requests, and drops those before it. If there
// is none, it searches for new candidates, at most once per pause, or returns nil.
func (l *line) first(now time.Time, limit uint64, may func(transport.Info) bool) Conn {
	if now.Sub(l.walked) > walkKeeps {
		l.waiting = nil
	}

	for {
		for len(l.waiting) > 0 {
			if c := l.waiting[0]; c.Info().NoPending {
				return c
			}
			take(&l.waiting)
		}

		if now.Sub(l.walked) < l.pause {
			return nil
		}
		l.walked = now
		l.waiting = pick(l.conns, may, int(min(limit, uint64(l.limit)))) //nolint:gosec // not negative
	}
}

// forget removes the candidates.
func (l *line) forget() { l.waiting = nil }
