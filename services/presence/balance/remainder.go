package balance

import (
	"fmt"
	"slices"
)

// leavesSurplus reports whether [Planner.limitUnweighted] leaves connections on an edge that is above its
// target. The fleet is then not balanced, even if there are no moves.
func (p *Planner) leavesSurplus(f *fleet) bool {
	hasSurplus := func(n *node) bool { return n.gives && !n.nearTarget() }
	return p.weightsIgnored(f) && slices.ContainsFunc(f.serving(), hasSurplus)
}

// extremes describes the emptiest and the fullest edge. Without weights, the planner limits only the surplus of each
// edge. One edge can lack the sum of these surpluses, so the fullest edge says nothing about the emptiest.
func extremes(f *fleet) string {
	edges := slices.DeleteFunc(f.serving(), func(n *node) bool { return n.target == 0 })
	if len(edges) == 0 {
		return "no edge has a target"
	}
	byLoad := func(a, b *node) int { return a.percent() - b.percent() }
	emptiest, fullest := slices.MinFunc(edges, byLoad), slices.MaxFunc(edges, byLoad)
	return fmt.Sprintf("edges have %d%% (%s) to %d%% (%s) of their targets",
		emptiest.percent(), emptiest.GetId(), fullest.percent(), fullest.GetId())
}

// percent returns the connections of an edge in percent of its target, which must not be 0.
func (n *node) percent() int { return (100*n.count + n.target/2) / n.target }
