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

// precedence decides from the stamps of a table whether a fleet may read it. It does no I/O.
type precedence struct {
	kind       stampKind
	fleet      uint32               // for new stamps
	ownNumbers map[uint32]time.Time // the numbers of this fleet, with the time when a router last listed each

	rival          stamp     // the latest live one of another fleet, or zero
	lastRival      stamp     // the latest rival that was not zero
	rivalSince     time.Time // of the first rival in the current wait
	rivalSeenAlive time.Time // of the last sign that another fleet runs; zero if the reader waits for none
	released       bool      // lastRival has withdrawn, and this reader is its successor
	outranked      bool      // this is skein dev, and it has seen production
}

// setFleet records the response of a router. Earlier numbers stay for a while, because stamps
// outlive their routers.
func (p *precedence) setFleet(kind stampKind, numbers []uint32, now time.Time) {
	if p.ownNumbers == nil {
		p.ownNumbers = map[uint32]time.Time{}
	}
	maps.DeleteFunc(p.ownNumbers, func(_ uint32, listed time.Time) bool { return now.Sub(listed) > takeoverTime })
	for _, n := range numbers {
		p.ownNumbers[n] = now
	}
	p.kind, p.fleet = kind, numbers[0]
}

// update reports whether the fleet may read. second is the time of the database.
func (p *precedence) update(stamps []stamp, second uint32, now time.Time) bool {
	var rival stamp
	var holdsTable, rivalRemains bool
	for _, s := range stamps {
		_, ours := p.ownNumbers[s.fleet]
		if p.kind == development && s.kind == production && s.live(second) && !ours {
			p.outranked = true // for good, because no outage of production may give its rows away
		}
		if s.kind != p.kind || withdrawn(s, stamps) {
			continue
		}
		rivalRemains = rivalRemains || s == p.rival
		switch {
		case !s.live(second):
		case ours:
			holdsTable = true
		case s.second >= rival.second:
			rival = s
		}
	}
	// A stamp that only grows old is the remnant of a crash, probably of the predecessor of this process.
	if p.rival != (stamp{}) && (!rivalRemains || rival.second > p.rival.second) {
		p.rivalSeenAlive = now
	}
	p.rival = rival
	if rival != (stamp{}) {
		p.lastRival, p.rivalSince = rival, cmp.Or(p.rivalSince, now)
	}
	p.released = withdrawn(p.lastRival, stamps) && now.Sub(p.rivalSince) < maxOverlap
	pause := takeoverTime
	if p.released {
		pause = handoverTime
	}
	if p.outranked || rival != (stamp{}) || !holdsTable && now.Sub(p.rivalSeenAlive) < pause {
		return false
	}
	p.rivalSeenAlive, p.rivalSince = time.Time{}, time.Time{}
	return true
}

func withdrawn(s stamp, stamps []stamp) bool {
	return slices.ContainsFunc(stamps, func(end stamp) bool { return end.kind == stopped && end.fleet == s.fleet && end.second >= s.second })
}

// noteFailedRead records that the stamps could not be read. The other fleet may have the same problem,
// so its time begins again.
func (p *precedence) noteFailedRead(now time.Time) {
	if p.waiting() {
		p.rivalSeenAlive = now
	}
}

// waiting reports whether the reader leaves the table to a fleet that it has seen running.
func (p *precedence) waiting() bool { return p.outranked || !p.rivalSeenAlive.IsZero() }
