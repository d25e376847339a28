package balance

import (
	"time"

	"google.golang.org/protobuf/proto"

	fleetv1 "github.com/skein-mesh/skein/proto/gen/skein/fleet/v1"
)

// Default settings of the drain of an edge, which its reports do not contain: it waits for
// load balancers, and then needs 10 ms for each client, but at most drain-spread.
const (
	drainDelay    = 3 * time.Second
	drainInterval = 10 * time.Millisecond
	drainSpread   = 20 * time.Second
)

// AfterDrain returns the plan that would follow a drain of an edge: the edge closes all its
// connections, and the targets of the other edges include them. It changes nothing.
func (p *Planner) AfterDrain(s Sample, edge string) *fleetv1.Plan {
	edges := make([]*fleetv1.Edge, len(s.Edges))
	for i, e := range s.Edges {
		edges[i] = e
		if e.GetId() == edge {
			edges[i] = proto.CloneOf(e)
			edges[i].State = fleetv1.EdgeState_EDGE_STATE_DRAINING
		}
	}
	s.Edges = edges

	f := newFleet(s, p.pressure.factor)
	for _, pool := range f.pools {
		pool.planMoves(p.flow.away(pool))
		pool.setDrainWeights()
	}
	p.explain(f)

	plan := &fleetv1.Plan{Needed: true, Reason: "drain of edge " + edge}
	for _, n := range f.nodes {
		n.moves = 0 // there is no other rebalance during a drain
		if n.GetId() == edge {
			n.moves = n.count
			plan.Moves = uint64(max(n.count, 0))
		}
	}
	plan.Shares = shares(f)

	spread := min(time.Duration(plan.GetMoves())*drainInterval, drainSpread) //nolint:gosec // at most maxCount
	plan.DurationMs = uint64((drainDelay + spread).Milliseconds())           //nolint:gosec // positive
	plan.Rate = float64(plan.GetMoves()) / max(spread.Seconds(), drainInterval.Seconds())
	return plan
}
