package balance

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
)

// steadySamples is the number of samples without a change of the edges before connections
// move.
const steadySamples = 2

// membership tracks changes of the set of edges. It does so by group, because the changes of a group that a rollout
// empties do not count: the target of each of its edges is 0, whichever edges it has.
type membership struct {
	samples int                  // processed so far
	edges   string               // of the whole fleet
	groups  map[string]string    // the same for each group
	changed map[string]int       // the number of the sample in which a group has changed, if that was recently
	touched map[string]time.Time // the time of that sample, while the window of the flow still has it
	drained map[string]time.Time // the last time when an edge of a group was draining
}

// step processes the edges of a sample.
func (m *membership) step(f *fleet, s Sample, settings Settings) {
	if m.samples == 0 {
		m.changed, m.touched = map[string]int{}, map[string]time.Time{}
		m.drained = map[string]time.Time{s.DrainedGroup: s.Drained}
	}
	m.samples++

	edges := map[string][]string{}
	for _, n := range f.nodes {
		edges[n.GetGroup()] = append(edges[n.GetGroup()], fmt.Sprintf("%s/%v", incarnationOf(n), n.serving))
		if n.drains() {
			m.drained[n.GetGroup()] = f.at
		}
	}

	groups := map[string]string{}
	for group, list := range edges {
		groups[group] = strings.Join(list, " ")
	}
	for _, named := range []map[string]string{groups, m.groups} {
		for group := range named {
			if groups[group] != m.groups[group] {
				m.changed[group], m.touched[group] = m.samples, f.at
			}
		}
	}
	m.groups, m.edges = groups, strings.Join(slices.Sorted(maps.Values(groups)), " ")

	maps.DeleteFunc(m.changed, func(_ string, sample int) bool { return m.samples-sample >= steadySamples })
	maps.DeleteFunc(m.touched, func(_ string, at time.Time) bool { return f.at.Sub(at) > settings.ReconnectWait })
	maps.DeleteFunc(m.drained, func(_ string, at time.Time) bool { return f.at.Sub(at) >= settings.DrainCooldown })
}

// known reports whether the set of edges has been the same for long enough to be
// complete.
func (m *membership) known(f *fleet) bool {
	return m.samples > steadySamples && !anyStays(f, m.changed)
}

// recentDrain reports whether an edge drains, or did so within the cooldown. Urgent moves do not wait for the cooldown.
func (p *Planner) recentDrain(f *fleet) bool {
	if f.urgent() {
		return f.draining()
	}
	return anyStays(f, p.members.drained)
}

// returned returns how many connections were moved recently, and how many of these have reconnected.
func (p *Planner) returned(f *fleet) (moved, back int) {
	moved, back = p.flow.returned(f.nodes)

	// The clients of an edge that ends are in two reports for a moment, so the total seems to fall afterwards.
	if _, restarted := p.members.touched[f.rollout.GetFrom()]; restarted && f.emptying() {
		back = max(back, p.flow.arrived(f.nodes))
	}
	return moved, back
}

// anyStays reports whether a map has a group that no rollout empties.
func anyStays[T any](f *fleet, byGroup map[string]T) bool {
	for group := range byGroup {
		if !f.isSource(group) {
			return true
		}
	}
	return false
}
