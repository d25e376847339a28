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

// precedence decides whether this reader's fleet may read the table. Each fleet that reads it leaves a [stamp] about
// once a second. A rival is another fleet of the same kind with a live stamp, so production never waits for skein dev.
//
// After each update, the reader is in one of four states:
//   - Reading: there is no rival to wait for. rival, rivalSince and rivalSeenAlive are zero.
//   - Blocked: rival is set. If that stamp merely expires, and the rival was never seen alive, reading begins at once.
//   - Grace period: a rival that was seen alive has no live stamp, but may be restarting. Reading begins takeoverTime
//     or handoverTime after rivalSeenAlive, or as soon as this fleet has a live stamp.
//   - Outranked: this is skein dev, and it has seen production. This state is final.
//
// A precedence does no I/O, and belongs to the goroutine of [claim.Run].
type precedence struct {
	// kind and fleet go into this reader's stamps.
	kind  stampKind
	fleet uint32
	// ownNumbers has the numbers that stand for this fleet, with the time when a router last listed each. They
	// change as routers start and stop.
	ownNumbers map[uint32]time.Time

	// rival is the newest live stamp of a rival in the last update, or zero.
	rival stamp
	// lastRival is the last value of rival that was not zero. It is kept to recognize that fleet's withdrawal.
	lastRival stamp
	// rivalSince is when the first rival of the current wait appeared.
	rivalSince time.Time
	// rivalSeenAlive is when a rival's stamp was last renewed or removed, or when a read failed after that. The grace
	// period counts from there.
	rivalSeenAlive time.Time

	released  bool // lastRival has withdrawn, and this reader is its successor
	outranked bool // this is skein dev, and it has seen production
}

// setFleet records the numbers by which a router identifies its fleet. The first one goes into new stamps. Earlier
// numbers stay for a while, or the reader would take its own older stamps for those of a rival.
func (p *precedence) setFleet(kind stampKind, numbers []uint32, now time.Time) {
	if p.ownNumbers == nil {
		p.ownNumbers = map[uint32]time.Time{}
	}

	maps.DeleteFunc(p.ownNumbers, func(_ uint32, listed time.Time) bool { return now.Sub(listed) > takeoverTime })
	for _, n := range numbers {
		p.ownNumbers[n] = now
	}

	p.kind = kind
	p.fleet = numbers[0]
}

// update moves to the state that fits the table's current stamps, and reports whether the fleet may read. second is
// the database's clock, by which stamps expire, and now is the local clock, which measures the waits.
func (p *precedence) update(stamps []stamp, second uint32, now time.Time) (mayRead bool) {
	if p.kind == development && p.seesProduction(stamps, second) {
		p.outranked = true // for good, because no outage of production may give its rows away
	}

	rival, rivalRemains, holdsTable := p.survey(stamps, second)
	p.trackRival(rival, rivalRemains, now)
	p.released = withdrawn(p.lastRival, stamps) && now.Sub(p.rivalSince) < maxOverlap

	if p.outranked || p.hasRival() {
		return false
	}
	if !holdsTable && p.inGracePeriod(now) {
		return false
	}

	p.rivalSeenAlive = time.Time{}
	p.rivalSince = time.Time{}
	return true
}

func (p *precedence) seesProduction(stamps []stamp, second uint32) bool {
	return slices.ContainsFunc(stamps, func(s stamp) bool {
		return s.kind == production && s.live(second) && !p.isOurs(s)
	})
}

// survey returns the newest live stamp of a rival, or zero. It also reports whether the stamp in p.rival is still
// there, even if it has expired, and whether this fleet has a live stamp. Withdrawn stamps do not count.
func (p *precedence) survey(stamps []stamp, second uint32) (rival stamp, rivalRemains, holdsTable bool) {
	for _, s := range stamps {
		if s.kind != p.kind || withdrawn(s, stamps) {
			continue
		}

		if s == p.rival {
			rivalRemains = true
		}
		switch {
		case !s.live(second):
		case p.isOurs(s):
			holdsTable = true
		case s.second >= rival.second:
			rival = s
		}
	}
	return rival, rivalRemains, holdsTable
}

// trackRival replaces p.rival, and notes whether the change shows that the other fleet was running.
func (p *precedence) trackRival(rival stamp, previousRemains bool, now time.Time) {
	// A stamp that only grows old is the remnant of a crash, probably of the predecessor of this process.
	removedOrRenewed := !previousRemains || rival.second > p.rival.second
	if p.hasRival() && removedOrRenewed {
		p.rivalSeenAlive = now
	}

	p.rival = rival
	if p.hasRival() {
		p.lastRival = rival
		p.rivalSince = cmp.Or(p.rivalSince, now)
	}
}

func (p *precedence) inGracePeriod(now time.Time) bool {
	period := takeoverTime
	if p.released {
		period = handoverTime
	}
	return now.Sub(p.rivalSeenAlive) < period
}

func (p *precedence) hasRival() bool { return p.rival != (stamp{}) }

func (p *precedence) isOurs(s stamp) bool {
	_, ok := p.ownNumbers[s.fleet]
	return ok
}

// withdrawn reports whether the fleet of s has announced its stop since it wrote s.
func withdrawn(s stamp, stamps []stamp) bool {
	return slices.ContainsFunc(stamps, func(end stamp) bool {
		return end.kind == stopped && end.fleet == s.fleet && end.second >= s.second
	})
}

// noteFailedRead records that the stamps could not be read. The same outage may keep the rival from renewing its
// stamp, so its grace period begins again.
func (p *precedence) noteFailedRead(now time.Time) {
	if p.waiting() {
		p.rivalSeenAlive = now
	}
}

// waiting reports whether the reader leaves the table to a fleet that it has seen running.
func (p *precedence) waiting() bool { return p.outranked || !p.rivalSeenAlive.IsZero() }
