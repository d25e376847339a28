package rebalance

import (
	"math"
	"slices"

	"github.com/skein-mesh/skein/pkg/phx"
	fleetv1 "github.com/skein-mesh/skein/proto/gen/skein/fleet/v1"
	"github.com/skein-mesh/skein/services/presence/balance"
)

// The kinds of failures.
const (
	ofConnections = "connections" // rejected
	ofJoins       = "joins"       // rejected
	ofCloses      = "closes"      // connections that an edge has closed
	ofLosses      = "losses"      // connections that have broken
	ofPushes      = "pushes"
	ofStreams     = "streams" // the part of the rejected connections and joins after which EventSource has given up
)

// otherPushes is the reason of the failed pushes that edges of 0.15.0 do not count.
const otherPushes = "push_failed"

// cause is a reason for which an edge fails a client. Every reason counts, also one that this program does not know.
type cause struct{ kind, reason string }

// counters are those of some edges, for a period.
type counters struct {
	moved, accepted float64
	streams         float64 // of server-sent events, among the accepted connections
	failures        map[cause]float64

	// The connections behind the failures of joins and pushes. Each counts once, however often it has failed.
	joiners, pushers float64
	otherPushers     float64 // the part of pushers with the reason otherPushes
}

// countersOf returns the counters of a report, which may be nil, since the start of its edge.
func countersOf(e *fleetv1.Edge) counters {
	a := e.GetActivity()
	c := counters{
		moved: float64(e.GetMoved()), accepted: float64(e.GetOpened()) - float64(e.GetOpenedForRejection()),
		joiners: float64(a.GetRejectedJoiners()), streams: float64(a.GetAcceptedStreams()),
		failures: map[cause]float64{{kind: ofStreams}: float64(a.GetStoppedStreams())},
	}
	add := func(kind string, counts ...*fleetv1.ReasonCount) {
		for _, count := range counts {
			c.failures[cause{kind, count.GetReason()}] += float64(count.GetCount())
		}
	}

	add(ofConnections, a.GetRejectedSockets()...)
	add(ofConnections, a.GetRefusedConnections()...)
	add(ofJoins, a.GetRejectedJoins()...)
	add(ofPushes, a.GetFailedPushes()...)
	for _, count := range a.GetClosed() {
		switch count.GetReason() {
		case phx.EndedByClient.String(), phx.EndedRestart.String(): // the client has left, or was moved
		case phx.EndedLost.String():
			add(ofLosses, count)
		default:
			add(ofCloses, count)
		}
	}

	for _, count := range a.GetFailedPushers() {
		c.pushers += float64(count.GetCount())
		if count.GetReason() == otherPushes {
			c.otherPushers += float64(count.GetCount())
		}
	}
	return c
}

// add adds a multiple of other counters.
func (c *counters) add(factor float64, other counters) {
	c.moved += factor * other.moved
	c.accepted += factor * other.accepted
	c.streams += factor * other.streams
	c.joiners += factor * other.joiners
	c.pushers += factor * other.pushers
	c.otherPushers += factor * other.otherPushers

	if c.failures == nil {
		c.failures = map[cause]float64{}
	}
	for why, n := range other.failures {
		c.failures[why] += factor * n
	}
}

// sum adds up the failures of some kinds.
func (c *counters) sum(kinds ...string) (n float64) {
	for why, count := range c.failures {
		if slices.Contains(kinds, why.kind) {
			n += count
		}
	}
	return n
}

// tally has the counts of one group.
type tally struct {
	held, heldChannels float64 // at the start of the command
	open, channels     float64 // now

	fresh    counters // since the start of the command
	lifetime counters // since the edges started
	average  counters // the same, per second

	lacksJoiners, lacksOtherPushers, lacksStreams bool // an edge does not report that counter
}

func (t *tally) add(p *process) {
	t.held += float64(p.first.GetConnections())
	t.heldChannels += float64(p.first.GetChannels())
	if p.missed.IsZero() {
		t.open += float64(p.last.GetConnections())
		t.channels += float64(p.last.GetChannels())
	}

	latest := countersOf(p.last)
	t.fresh.add(1, latest)
	t.fresh.add(-1, countersOf(p.first))
	t.lifetime.add(1, latest)
	t.average.add(1/max(uptime(p.last), balance.StepInterval).Seconds(), latest)

	if a := p.last.GetActivity(); a == nil || a.RejectedJoiners == nil { // release 0.15.0
		t.lacksJoiners = t.lacksJoiners || len(a.GetRejectedJoins()) > 0
		t.lacksOtherPushers, t.lacksStreams = true, true
	}
}

// whole rounds a number of clients, which is never negative.
func whole(n float64) int64 { return int64(math.Round(min(max(n, 0), math.MaxInt32))) }
