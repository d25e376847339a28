package server

import (
	"slices"
	"time"

	"github.com/skein-mesh/skein/internal/choice"
	fleetv1 "github.com/skein-mesh/skein/proto/gen/skein/fleet/v1"
	"github.com/skein-mesh/skein/services/presence/balance"
)

const (
	// reportSlack is how long an edge may have served after its last report.
	reportSlack = 2 * time.Second
	// allHeard is the time in which every running edge reports to an instance that it can reach.
	allHeard = balance.Lease
)

// rolloutWatch finds out when a group of the stored rollout has gone.
//
// A group lasts while each of its edges starts before the last one stops serving, as in a rolling
// restart. Edges that start after a gap only have the same name, and no operator has asked to move
// clients to them or away from them. Uptimes reveal such a gap, so the edges need not know about it.
//
// To hear an edge is to receive its report. "Unseen" is what happened before this instance began to receive reports.
//
// It does no I/O, and is not safe for concurrent use.
type rolloutWatch struct {
	listening time.Time // since when reports arrive without an interruption
	heard     time.Time // the last report

	// found has the first report of each edge that was already running when this instance began to listen, by id.
	found map[string]*fleetv1.Edge

	groups    []*watchedGroup // the target and the source; nil without a rollout
	goneSince time.Time       // since when a group seems to have gone; zero if none does
}

// watchedGroup is one of the two groups of a rollout.
type watchedGroup struct {
	name, other string

	served  time.Time         // the group has existed without a gap until this time
	members map[string]uint64 // incarnations of its edges that have not begun to drain, by id
	seen    bool              // it has had a member
	drained bool              // this instance has seen its last member drain
}

// begin watches the rollout of new overrides, whose groups existed at the given time.
func (w *rolloutWatch) begin(r *fleetv1.Rollout, at time.Time) {
	w.groups = nil
	w.goneSince = time.Time{}
	if r == nil {
		return
	}

	w.groups = []*watchedGroup{
		{name: r.GetTo(), other: r.GetFrom(), served: at, members: map[string]uint64{}},
		{name: r.GetFrom(), other: r.GetTo(), served: at, members: map[string]uint64{}},
	}
}

// changedAt returns when overrides that an edge has just reported were changed. An instance that has been receiving
// reports learns of a change at once, so that is now. Only otherwise does it rely on the clock of another instance.
func (w *rolloutWatch) changedAt(o *fleetv1.Overrides, now time.Time) time.Time {
	changed := o.GetChanged().AsTime()
	if now.Sub(w.listening) > allHeard || changed.After(now) {
		return now
	}

	return changed
}

// hear processes a report.
func (w *rolloutWatch) hear(e *fleetv1.Edge, now time.Time) {
	if now.Sub(w.heard) > allHeard {
		w.listening = now
		w.goneSince = time.Time{}
		w.found = map[string]*fleetv1.Edge{}
	}
	w.heard = now

	if w.found[e.GetId()] == nil && w.startedUnseen(e, now) {
		w.found[e.GetId()] = e
	}

	for _, g := range w.groups {
		if g.continuedBy(e, now) {
			g.members[e.GetId()] = e.GetIncarnation()
			g.served = now
			g.seen, g.drained = true, false
			continue
		}

		isLast := len(g.members) == 1 && g.members[e.GetId()] == e.GetIncarnation()
		g.drained = g.drained || isLast && e.GetState() == fleetv1.EdgeState_EDGE_STATE_DRAINING
		delete(g.members, e.GetId())
	}
}

// judge returns the name of a group that seems to have gone, or "". It is certain of that when
// every edge has had time to prove the opposite.
func (w *rolloutWatch) judge(f choice.Fleet, now time.Time) (group string, certain bool) {
	edges := f.Edges
	gone := slices.IndexFunc(w.groups, func(g *watchedGroup) bool { return w.hasGone(g, f, now) })
	if gone < 0 || len(edges) == 0 {
		w.goneSince = time.Time{}
		w.bridgeGaps(edges, now)
		return "", false
	}

	if w.goneSince.IsZero() {
		w.goneSince = now
	}

	// The end of a rollout also decides whether the source gets the new clients again. So an instance that cannot hear
	// the source must not end it.
	sourceIsUnheard := w.source().mayRunUnheard(f) && !w.sourceReady(f, now)
	return w.groups[gone].name, now.Sub(w.goneSince) >= allHeard && !sourceIsUnheard
}

func (w *rolloutWatch) source() *watchedGroup { return w.groups[len(w.groups)-1] }

// sourceReady reports whether the group that the rollout empties has lasted, and can take its clients back.
func (w *rolloutWatch) sourceReady(f choice.Fleet, now time.Time) bool {
	source := w.source()
	ready := slices.ContainsFunc(f.Edges, func(e *fleetv1.Edge) bool {
		return e.GetGroup() == source.name && e.GetState() == fleetv1.EdgeState_EDGE_STATE_READY
	})

	return ready && !w.hasGone(source, f, now)
}

// sourceMayBeReady is like sourceReady, but also counts a source that may run without reporting here. Otherwise a
// target that has gone and returned would get the clients until this instance hears the source again.
func (w *rolloutWatch) sourceMayBeReady(f choice.Fleet, now time.Time) bool {
	return w.sourceReady(f, now) || w.source().mayRunUnheard(f)
}

// hasGone reports whether a group has ended. That is so if only edges that started after a gap have its name, if all
// its members have drained and no longer report, or if it has been absent for too long.
func (w *rolloutWatch) hasGone(g *watchedGroup, f choice.Fleet, now time.Time) bool {
	edges := f.Edges
	continued := slices.ContainsFunc(edges, func(e *fleetv1.Edge) bool { return g.continuedBy(e, now) })
	if continued || g.mayRunUnheard(f) || w.restartedUnseen(g, edges, now) {
		return false
	}

	replaced := slices.ContainsFunc(edges, g.servedBy)
	reports := slices.ContainsFunc(edges, func(e *fleetv1.Edge) bool { return e.GetGroup() == g.name })
	stopped := g.seen && len(g.members) == 0 && !reports
	absence := min(now.Sub(g.served), now.Sub(w.listening))

	return replaced || stopped || absence > choice.LongestAbsence
}

// restartedUnseen reports whether a group seems to have had a rolling restart before this instance
// was listening. Only the clients show that: a group that had stopped has lost them to the other one.
// Later reports do not count, because their clients follow the weights that this answer has caused.
func (w *rolloutWatch) restartedUnseen(g *watchedGroup, edges []*fleetv1.Edge, now time.Time) bool {
	// w.listening also begins anew after a time without any edge. An instance that has seen the group drain has missed
	// nothing in that time.
	if g.drained {
		return false
	}

	unseen := slices.ContainsFunc(edges, func(e *fleetv1.Edge) bool { return g.servedBy(e) && w.startedUnseen(e, now) })

	clients := map[string]int{}
	for _, e := range w.found {
		clients[e.GetGroup()] += int(e.GetConnections()) //nolint:gosec // bounded where it is received
	}

	return unseen && !choice.Unused(clients[g.name], clients[g.other])
}

func (w *rolloutWatch) startedUnseen(e *fleetv1.Edge, now time.Time) bool {
	return startOf(e, now).Before(w.listening)
}

// bridgeGaps accepts the edges of unseen restarts as members, once the clients of all edges are known.
func (w *rolloutWatch) bridgeGaps(edges []*fleetv1.Edge, now time.Time) {
	if now.Sub(w.listening) < allHeard {
		return
	}

	for _, g := range w.groups {
		if g.served.Before(w.listening) && w.restartedUnseen(g, edges, now) {
			g.served = w.listening
		}
	}
}

// mayRunUnheard reports whether a member of the group may only have lost its connection to this instance.
func (g *watchedGroup) mayRunUnheard(f choice.Fleet) bool {
	if !g.seen { // no edge of the group has reported since the overrides changed
		return f.Incomplete || slices.Contains(f.Silent, g.name)
	}

	return len(g.members) > 0 && slices.Contains(f.Silent, g.name)
}

// servedBy reports whether an edge has the name of the group, and does not drain. An edge that has
// lost its routers counts, because it keeps its clients.
func (g *watchedGroup) servedBy(e *fleetv1.Edge) bool {
	return e.GetGroup() == g.name && e.GetState() != fleetv1.EdgeState_EDGE_STATE_DRAINING
}

// continuedBy reports whether an edge serves in the group, and did not start after a gap.
func (g *watchedGroup) continuedBy(e *fleetv1.Edge, now time.Time) bool {
	member := g.members[e.GetId()] == e.GetIncarnation()

	startedInTime := startOf(e, now).Before(g.served.Add(reportSlack))
	withoutGap := member || startedInTime
	return g.servedBy(e) && withoutGap
}

// startOf returns when an edge started, by the clock of this instance.
func startOf(e *fleetv1.Edge, now time.Time) time.Time {
	return now.Add(-time.Duration(e.GetUptimeMs()) * time.Millisecond) //nolint:gosec // bounded where it is received
}
