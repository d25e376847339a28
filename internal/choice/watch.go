package choice

import (
	"maps"
	"slices"
	"time"

	fleetv1 "github.com/skein-mesh/skein/proto/gen/skein/fleet/v1"
)

const (
	// aloneFor is how long a group must serve alone before it is chosen. The manual says 3 s, because the planner may
	// notice the group only at its next step, up to a second later.
	aloneFor = 2 * time.Second
	// newEdgeHeard is the time after which a presence instance has the report of an edge that has become ready.
	newEdgeHeard = 3 * time.Second
	// LongestAbsence is how long a group may have no edge before it counts as gone for good.
	LongestAbsence = time.Minute
)

// Fleet is what a presence instance knows about the edges.
type Fleet struct {
	Edges      []*fleetv1.Edge // with a valid report
	Silent     []string        // the groups of edges that have stopped reporting, but are still attached to a router
	Incomplete bool            // edges of any group may run without reporting
}

// mayServe reports whether an edge of the chosen group is ready, or could be without reporting.
func (f Fleet) mayServe(chosen string) bool {
	groups := slices.AppendSeq(slices.Clone(f.Silent), maps.Keys(f.ready()))
	return f.Incomplete || slices.ContainsFunc(groups, func(group string) bool { return Includes(chosen, group) })
}

// MayRunUnheard reports whether a group could have an edge that runs without reporting.
func (f Fleet) MayRunUnheard(group string) bool {
	return f.Incomplete || slices.ContainsFunc(f.Silent, func(silent string) bool { return Includes(group, silent) })
}

// runs reports whether a group is known to have an edge that does not drain.
func (f Fleet) runs(group string) bool {
	reports := slices.ContainsFunc(f.Edges, func(e *fleetv1.Edge) bool {
		return e.GetGroup() == group && e.GetState() != fleetv1.EdgeState_EDGE_STATE_DRAINING
	})
	return reports || slices.Contains(f.Silent, group)
}

// ready returns the groups with a ready edge.
func (f Fleet) ready() map[string]bool {
	groups := map[string]bool{}
	for _, e := range f.Edges {
		if e.GetState() == fleetv1.EdgeState_EDGE_STATE_READY {
			groups[e.GetGroup()] = true
		}
	}
	return groups
}

// clients returns the connections of a group, and those of the largest group.
func (f Fleet) clients(group string) (own, largest int) {
	counts := map[string]int{}
	for _, e := range f.Edges {
		counts[e.GetGroup()] += int(e.GetConnections()) //nolint:gosec // bounded where it is received
		largest = max(largest, counts[e.GetGroup()])
	}
	return counts[group], largest
}

// Watch finds the events that no operator causes, except for the end of a rollout. The zero value is ready to use. It
// is not safe for concurrent use.
type Watch struct {
	pending   pending
	since     time.Time // since when the fleet has looked like the pending event
	served    time.Time // the last time that the chosen group may have served
	ungrouped bool      // edges without a group ran at the latest step that found no green edge
}

// pending is an event that happens if the fleet stays as it is. The zero value is none.
type pending struct {
	event Event
	named pair          // the groups that the event names
	after time.Duration // how long the fleet must stay as it is
}

// Step looks at the fleet, about once a second. It returns the next choice, or nil if the choice stays.
func (w *Watch) Step(o *fleetv1.Overrides, f Fleet, now time.Time) *fleetv1.Choice {
	c := Of(o)
	p := upcoming(c, f)

	// While some edges do not report, the absent group may be among them. That time must not count as its absence.
	unproven := f.Incomplete && p.after == LongestAbsence
	if p != w.pending || unproven {
		w.pending = p
		w.since = now
	}
	if f.Incomplete || len(f.Edges) == 0 || o.GetRollout() != nil {
		return nil
	}

	if groups, found := w.afterUngrouped(c, f); found {
		p = pending{event: RanAlone, named: groups}
	}
	if next, applied := apply(c, p.event, p.named, now); applied && now.Sub(w.since) >= p.after {
		return next
	}
	return nil
}

// MayServe reports whether the chosen group could have a ready edge, even if no report shows one. The last edge of a
// rolling restart can drain before its successor has reported.
func (w *Watch) MayServe(c *fleetv1.Choice, f Fleet, now time.Time) bool {
	if f.mayServe(c.GetChosen()) {
		w.served = now
	}
	return StateOf(c) != Open && now.Sub(w.served) <= newEdgeHeard
}

// upcoming returns the event that the fleet is heading for.
func upcoming(c *fleetv1.Choice, f Fleet) pending {
	if StateOf(c) == Open {
		return aloneIn(f)
	}

	ready := f.ready()
	ungroupedStandIn := Includes(c.GetChosen(), "") && f.runs("")
	chosenRuns := f.runs(c.GetChosen()) || ungroupedStandIn
	switch {
	case chosenRuns:
		return pending{}
	case ready[c.GetWaiting()]:
		return pending{event: ChosenAbsent, named: pairOf(c), after: LongestAbsence}
	case len(ready) > 0 && !f.runs(c.GetWaiting()):
		return pending{event: BothAbsent, named: pairOf(c), after: LongestAbsence}
	default:
		return pending{}
	}
}

// aloneIn returns the event for blue or green, if one of them serves without the other. A group does not count as alone
// if a group with another name has nearly all clients, or if edges without a group run, which may become the other one.
func aloneIn(f Fleet) pending {
	for _, groups := range []pair{{Blue, Green}, {Green, Blue}} {
		alone := f.ready()[groups.chosen] && !f.runs(groups.waiting) && !f.runs("")
		if alone && !Unused(f.clients(groups.chosen)) {
			return pending{event: RanAlone, named: groups, after: aloneFor}
		}
	}
	return pending{}
}

// afterUngrouped chooses blue when green starts beside edges that have run without a group, see [Includes]. Until then,
// it stores nothing, because most such fleets never have a deployment.
func (w *Watch) afterUngrouped(c *fleetv1.Choice, f Fleet) (pair, bool) {
	if !f.runs(Green) {
		w.ungrouped = f.runs("")
		return pair{}, false
	}

	blueRuns := f.runs("") || f.runs(Blue)
	return pair{Blue, Green}, w.ungrouped && blueRuns && StateOf(c) == Open
}
