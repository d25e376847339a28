package uplink

import (
	"time"

	"github.com/skein-mesh/skein/internal/failure"
	"github.com/skein-mesh/skein/internal/pump"
)

// The end of a stream does not show how much the router still had for this edge. So the edge measures its lag
// beforehand, with pings. Ticks do all of this, so a delivery costs nothing more, and an idle stream has no pings.

const (
	// pingInterval is the least time between two pings.
	pingInterval = 3 * TickInterval
	// behindTime is the lag, or the pause of this process, from which the edge is behind.
	behindTime = 4 * TickInterval
	// longSilence is the silence by which every stream has timed out with the default of failure_timeout.
	longSilence = failure.Stream + pump.HeartbeatInterval
)

// lag tracks whether the edge keeps up with one stream. A stream can be late in two ways: the edge is behind if the
// router may have a backlog for it, and the router is silent if an expected message has not arrived. At most one ping
// is awaited at a time.
type lag struct {
	// behind is true from a pause or a late ping, until a later ping returns in time.
	behind bool

	pingStep uint64    // seq of the step that is on its way; 0 for none
	pingSent time.Time // when the last ping was queued
	covered  uint64    // number of the last delivery that had arrived by then

	progress  uint64    // changes with each delivery, heartbeat and acknowledged step
	lastHeard time.Time // when progress last changed
	lastLate  time.Time // when the stream was last behind or silent
}

// measureLag checks whether the ping of a stream has returned in time, and sends the next one when it is due.
func (s *routerStream) measureLag(now time.Time, adopted view) {
	l := &s.lag
	progress := s.delivered + s.heartbeats.Load() + s.ackedStep
	arriving := progress != l.progress
	if arriving {
		l.progress = progress
		l.lastHeard = now
	}

	waited := now.Sub(l.pingSent)
	switch {
	case l.pingStep == 0:
	case s.ackedStep >= l.pingStep:
		l.pingStep = 0
		l.behind = waited > behindTime
	case arriving && waited >= behindTime:
		// Other messages arrive ahead of the ping, so the router has a backlog. A frozen router would send nothing.
		l.behind = true
	}

	if l.late(now) {
		l.lastLate = now
	}

	unproven := l.behind || s.delivered != l.covered
	if l.pingStep == 0 && unproven && waited >= pingInterval {
		l.pingStep = s.ping(adopted)
		l.pingSent = now
		l.covered = s.delivered
	}
}

// late reports whether the stream may be out of date, whichever side is the cause.
func (l *lag) late(now time.Time) bool { return l.behind || l.silent(now) }

// silent reports whether the router owes a heartbeat or a ping. It is frozen then, or out of reach.
func (l *lag) silent(now time.Time) bool {
	owesPing := l.pingStep != 0 && now.Sub(l.pingSent) >= pump.HeartbeatInterval
	return owesPing || now.Sub(l.lastHeard) >= pump.HeartbeatInterval+behindTime
}

// mayHaveStalled reports whether a stalled connection may have held back deliveries before the stream ended. The edge
// assumes that after a long silence. It attributes a short silence to a router that froze before its crash, and so
// ordered nothing, unless all other streams were held up too.
func (d *gapDetector) mayHaveStalled(stream *routerStream) bool {
	if stream.timedOut || d.clock.now.Sub(stream.lag.lastHeard) >= longSilence {
		return true
	}
	if !stream.lag.silent(d.clock.now) {
		return false
	}

	othersHeldUp := false
	for _, other := range d.fleet.streams {
		if other == stream {
			continue
		}
		keptUp := other.lag.lastLate.Before(stream.lag.lastHeard) &&
			d.clock.now.Sub(other.lag.lastHeard) <= pump.HeartbeatInterval
		if keptUp {
			return false
		}
		othersHeldUp = true
	}
	return othersHeldUp
}

// notePause records that this process has not run, so that each owner may have a backlog for it.
func (d *gapDetector) notePause() {
	for _, stream := range d.fleet.streams {
		stream.lag.behind = true
		stream.lag.pingStep = 0 // the router may have returned it before the backlog
	}

	for id, p := range d.processes {
		if d.fleet.streams[id] == nil && d.fleet.adopted.ring.Has(id) {
			p.raise(undeliveredBacklog)
		}
	}
}
