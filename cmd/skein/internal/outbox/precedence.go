package outbox

import (
	"cmp"
	"maps"
	"slices"
	"time"
)

const (
	// takeoverTime is how long a reader leaves the table to a fleet that it has seen running, so that
	// this fleet can restart. A reader that starts in this time has not seen it, and begins at once.
	takeoverTime = 15 * time.Second
	// handoverTime replaces takeoverTime after that fleet has withdrawn. Its clients return meanwhile.
	handoverTime = 6 * time.Second
	// maxOverlap is how long a deployment runs both fleets. A reader that has waited longer is probably
	// no successor, but staging, which must not get the table during a slow restart of production.
	maxOverlap = 10 * time.Minute
)

// precedence decides from the marks of a table whether a fleet may read it. It does no I/O.
type precedence struct {
	kind  markKind
	fleet uint32               // for new marks
	ours  map[uint32]time.Time // the numbers of this fleet, with the time when a router last listed each

	rival     mark      // the latest live one of another fleet, or zero
	last      mark      // the latest rival that was not zero
	since     time.Time // of the first rival in the current wait
	alive     time.Time // of the last sign that another fleet runs; zero if the reader waits for none
	released  bool      // last has withdrawn, and this reader is its successor
	outranked bool      // this is skein dev, and it has seen production
}

// identify records the response of a router. Earlier numbers stay for a while, because marks
// outlive their routers.
func (p *precedence) identify(kind markKind, numbers []uint32, now time.Time) {
	if p.ours == nil {
		p.ours = map[uint32]time.Time{}
	}
	maps.DeleteFunc(p.ours, func(_ uint32, listed time.Time) bool { return now.Sub(listed) > takeoverTime })
	for _, n := range numbers {
		p.ours[n] = now
	}
	p.kind, p.fleet = kind, numbers[0]
}

// decide reports whether the fleet may read. second is the time of the database.
func (p *precedence) decide(marks []mark, second uint32, now time.Time) bool {
	var rival mark
	var held, remains bool
	for _, m := range marks {
		_, ours := p.ours[m.fleet]
		if p.kind == development && m.kind == production && m.live(second) && !ours {
			p.outranked = true // for good, because no outage of production may give its rows away
		}
		if m.kind != p.kind || withdrawn(m, marks) {
			continue
		}
		remains = remains || m == p.rival
		switch {
		case !m.live(second):
		case ours:
			held = true
		case m.second >= rival.second:
			rival = m
		}
	}
	// A mark that only grows old is the remnant of a crash, probably of the predecessor of this process.
	if p.rival != (mark{}) && (!remains || rival.second > p.rival.second) {
		p.alive = now
	}
	p.rival = rival
	if rival != (mark{}) {
		p.last, p.since = rival, cmp.Or(p.since, now)
	}
	p.released = withdrawn(p.last, marks) && now.Sub(p.since) < maxOverlap
	pause := takeoverTime
	if p.released {
		pause = handoverTime
	}
	if p.outranked || rival != (mark{}) || !held && now.Sub(p.alive) < pause {
		return false
	}
	p.alive, p.since = time.Time{}, time.Time{}
	return true
}

func withdrawn(m mark, marks []mark) bool {
	return slices.ContainsFunc(marks, func(end mark) bool { return end.kind == stopped && end.fleet == m.fleet && end.second >= m.second })
}

// interrupt records that the marks could not be read. The other fleet may have the same problem,
// so its time begins again.
func (p *precedence) interrupt(now time.Time) {
	if p.waiting() {
		p.alive = now
	}
}

// waiting reports whether the reader leaves the table to a fleet that it has seen running.
func (p *precedence) waiting() bool { return p.outranked || !p.alive.IsZero() }
