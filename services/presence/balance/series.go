package balance

import (
	"maps"
	"time"
)

// series sums up the moves that follow each other, until their missing clients count as gone.
type series struct {
	moved, opened map[string]int // by edge id; nil between two series
	since         time.Time      // start of the wait for the missing clients
	blocked       bool           // no client has connected since the last move
	gone          int            // missing clients of a series that has ended in the last step
}

// step adds the tick t, which follows the tick before. The wait for the missing clients
// starts only when some client has connected after the last move. Until then, the clients or
// the load balancers may be stalled, and moves in place of these clients would be too many.
func (s *series) step(before, t tick, wait time.Duration) {
	if s.blocked {
		wait = max(wait, longestSilence)
	}
	s.gone = 0
	if s.moved != nil && t.at.Sub(s.since) > wait {
		*s = series{gone: s.missing()}
	}

	if len(t.moved) > 0 {
		if s.moved == nil {
			s.moved, s.opened = map[string]int{}, map[string]int{}
			maps.Copy(s.opened, before.opened) // an arrival can be reported one step before its move
		}
		s.since, s.blocked = t.at, true
	}
	if s.moved == nil {
		return
	}

	if s.blocked && len(t.opened) > 0 {
		s.since, s.blocked = t.at, false
	}
	for id := range t.connections {
		s.moved[id] += t.moved[id]
		s.opened[id] += t.opened[id]
	}
}

// missing returns the number of moves that no new connection has followed. At least this many clients are away.
// A fall of the total is no such proof, because edges report at different times, and clients leave by themselves.
func (s *series) missing() int {
	missing := 0
	for id, moved := range s.moved {
		missing += moved - s.opened[id]
	}
	return max(missing, 0)
}
