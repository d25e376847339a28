package stepwise

import "github.com/skein-mesh/skein/pkg/ring"

// Groups has the groups of topics that need a visit. They take turns, so each one is visited even if all are added
// again before every step.
type Groups struct {
	due     [ring.Groups]bool
	pending int // the number of groups that are due
	next    int
}

// Add requests a visit of a group.
func (gs *Groups) Add(group int) {
	if !gs.due[group] {
		gs.due[group] = true
		gs.pending++
	}
}

// AddAll requests a visit of each group.
func (gs *Groups) AddAll() {
	for group := range ring.Groups {
		gs.Add(group)
	}
}

// Pending reports whether a group needs a visit.
func (gs *Groups) Pending() bool { return gs.pending > 0 }

// Visit calls visit for the next groups, until it has spent the budget.
func (gs *Groups) Visit(b *Budget, visit func(group int)) {
	for gs.Pending() && b.Left() {
		group := gs.next
		gs.next = (group + 1) % ring.Groups
		if gs.due[group] {
			gs.due[group] = false
			gs.pending--
			visit(group)
		}
	}
}
