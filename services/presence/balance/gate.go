package balance

import (
	"fmt"
	"slices"

	"github.com/skein-mesh/skein/internal/checks"
	fleetv1 "github.com/skein-mesh/skein/proto/gen/skein/fleet/v1"
)

// Gates are the reasons to wait with moves.
const (
	GatePaused     = "paused"     // an operator paused rebalancing
	GatePlanner    = "planner"    // the edges follow another presence instance
	GateMembership = "membership" // edges were added or removed recently, or an edge is silent
	GateDrain      = "drain"      // an edge drains, or did so recently
	GateReturn     = "return"     // too few moved clients have reconnected
	GateWeights    = "weights"    // load balancers may not have the new weights yet

	GateEffect = checks.StalledGate // earlier moves have changed nothing
)

// backShare is the minimum share of moved clients that must have reconnected. It is far
// below 1, because some clients leave at the same time.
const backShare = 0.5

// fewMoves is the minimum number of moves to apply backShare.
const fewMoves = 20

// gates returns the reasons to wait with moves.
func (p *Planner) gates(f *fleet) []*fleetv1.Gate {
	var gates []*fleetv1.Gate
	closeGate := func(name, format string, args ...any) {
		gates = append(gates, &fleetv1.Gate{Name: name, Reason: fmt.Sprintf(format, args...)})
	}

	if f.paused {
		closeGate(GatePaused, "paused by an operator; continue with: skein rebalance resume")
	}
	if p.stalled(f) {
		closeGate(GateEffect, "%s", p.progress.stalled)
	}

	if other := p.follows(f); other != "" {
		closeGate(GatePlanner, "the edges follow presence instance %s", other)
	}
	if silent := p.silence.awaited(f); silent != nil {
		closeGate(GateMembership, "%s has stopped reporting, but may still have its clients", silent.GetId())
	} else if !p.members.known(f) {
		closeGate(GateMembership, "edges were added or removed in the last %d seconds", steadySamples)
	}

	if f.draining() {
		closeGate(GateDrain, "an edge is draining")
	} else if p.recentDrain(f) {
		closeGate(GateDrain, "an edge drained in the last %s", p.settings.DrainCooldown)
	}

	moved, back := p.returned(f)
	fewReturned := moved >= fewMoves && float64(back) < backShare*float64(moved)
	onlyWaiting := p.run != nil && moved == 0 && p.flow.series.blocked && movesOf(f.nodes) == 0
	if fewReturned {
		closeGate(GateReturn, "%d of %d moved clients have reconnected", back, moved)
	} else if onlyWaiting && f.away() >= fewMoves {
		closeGate(GateReturn, "%d moved clients are away, and no client has connected since", f.away())
	}

	for _, pool := range f.pools {
		if late := pool.weightsPending(p.settings.WeightWait); late != nil && movesOf(pool.nodes) > 0 {
			closeGate(GateWeights, "load balancers may not have read the new weight of %s yet", late.GetId())
		}
	}

	return gates
}

// follows returns another presence instance with a lower id that edges follow, or "".
func (p *Planner) follows(f *fleet) string {
	i := slices.IndexFunc(f.nodes, func(n *node) bool { return n.GetPlanner() != "" && n.GetPlanner() < p.self })
	if i < 0 {
		return ""
	}
	return f.nodes[i].GetPlanner()
}
