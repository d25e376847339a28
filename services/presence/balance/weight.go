package balance

import (
	"cmp"
	"math"
	"slices"
	"time"
)

// Weights in percent, as in HAProxy. The minimum is 1: with 0, an edge would get no
// clients even if it is the only one left. HAProxy limits weights to 256.
const (
	floor   = 1
	neutral = 100
	ceiling = 256
)

// spread sets the usual weights, in proportion to the shares. They are scaled if the
// largest one is above the maximum or very low.
func (p *pool) spread() {
	largest := 0.0
	for _, n := range p.nodes {
		largest = max(largest, n.share)
	}

	scale := 1.0
	switch {
	case largest > ceiling:
		scale = ceiling / largest
	case largest < minTop:
		scale = neutral / max(largest, 1)
	}

	for _, n := range p.nodes {
		n.weight = min(max(int(math.Round(n.share*scale)), floor), ceiling)
	}
}

// minTop is the minimum for the largest weight of a pool.
const minTop = 50

// weighByDeficit sets the weights in proportion to the deficits, so that new clients connect to
// edges with a deficit. Small changes are skipped, because connections must not move for
// a while after each change. Edges whose deficit is below minShare times the largest
// deficit get the lowest weight. filledWeight is the weight of edges that this run has filled.
func (p *pool) weighByDeficit(minShare float64, filledWeight int) {
	largest := 0
	for _, n := range p.nodes {
		if n.takes {
			largest = max(largest, n.deficit())
		}
	}
	if largest == 0 {
		p.spread()
		return
	}

	for _, n := range p.nodes {
		n.weight = floor
		switch share := float64(n.deficit()) / float64(largest); {
		case !n.takes:
		case n.deficit() > 0 && share >= minShare:
			n.weight = max(int(math.Round(share*ceiling)), trickle)
		case n.filling && n.nearTarget():
			n.weight = filledWeight
		}
	}

	if p.similar() {
		for _, n := range p.nodes {
			n.weight = int(n.GetWeight())
		}
	}
}

// trickle is the weight of an edge that this run has filled, until the run ends. With the
// minimum weight instead, all moves would have to wait for load balancers again.
const trickle = floor + 1

// similar reports whether the published weights are close to the new ones.
func (p *pool) similar() bool {
	const much = 0.35
	return !slices.ContainsFunc(p.nodes, func(n *node) bool {
		published := int(n.GetWeight())
		changesMinimum := (published == floor) != (n.weight == floor)
		if changesMinimum || published == 0 {
			return true
		}
		return math.Abs(float64(published-n.weight)) > much*float64(n.weight)
	})
}

// weightsPending returns an edge whose minimum weight may not have reached all load
// balancers yet, or nil. Higher weights do not matter.
func (p *pool) weightsPending(wait time.Duration) (late *node) {
	for _, n := range p.nodes {
		age := time.Duration(n.GetWeightAgeMs()) * time.Millisecond //nolint:gosec // bounded where it is received
		mayBeUnread := n.GetWeight() != floor || age < wait
		trusted := p.finishing || p.sourceIsLow && n.GetGroup() == p.from
		if n.weight == floor && mayBeUnread && !trusted {
			return n
		}
	}
	return nil
}

// lowWeights has the time since which the hints have given a whole group the minimum weight, by group.
type lowWeights map[string]time.Time

// trustSourceWeights sets sourceIsLow once the whole group that a rollout empties has had the minimum weight for long
// enough. Moves then no longer wait for the weights of its single edges. A restarted edge of that group starts with the
// minimum weight, but reports that weight as new, so one that keeps restarting would otherwise stop all moves.
func (p *Planner) trustSourceWeights(f *fleet) {
	low := lowWeights{}
	for _, n := range f.nodes {
		low[n.GetGroup()] = cmp.Or(p.lowSince[n.GetGroup()], f.at)
	}
	for _, n := range f.nodes {
		hintsApply := p.decided && !f.paused
		if n.weight > floor || !hintsApply {
			delete(low, n.GetGroup())
		}
	}
	p.lowSince = low

	for _, pool := range f.pools {
		since, isLow := low[pool.from]
		pool.sourceIsLow = pool.inRollout && isLow && f.at.Sub(since) >= p.settings.WeightWait+lateReturn
		pool.finishFirst(p.settings.WeightWait)
	}
}

// finishFirst lets the last few clients of a rollout's source move without waiting for the weights of the other group,
// and postpones the moves within that group. If clients come and go, one of its edges after the other gets the minimum
// weight, so the wait for load balancers might never end.
func (p *pool) finishFirst(wait time.Duration) {
	targets := slices.DeleteFunc(slices.Clone(p.nodes), func(n *node) bool { return n.GetGroup() == p.from })
	left := movesOf(p.nodes) - movesOf(targets)
	p.finishing = p.sourceIsLow && left > 0 && left < fewMoves && p.weightsPending(wait) != nil
	if !p.finishing {
		return
	}

	for _, n := range targets {
		n.moves = 0
	}
}

// polled reports whether a load balancer reads the weight of any edge.
func (f *fleet) polled() bool {
	const recently = 30_000 // milliseconds; HAProxy's default interval is 2 s
	return slices.ContainsFunc(f.nodes, func(n *node) bool {
		return n.serving && n.GetPolled() && n.GetPollAgeMs() <= recently
	})
}

// setDrainWeights sends the clients of draining edges to edges that will not restart soon: to
// edges with the newer release if they have enough room, otherwise to all edges.
func (p *pool) setDrainWeights() {
	if p.newest != (release{}) && totalDeficit(p.nodes) < p.leaving/spill {
		for _, n := range p.nodes {
			n.takes = n.serving
		}
	}
	p.weighByDeficit(minor, floor)
}

const (
	spill = 10  // newer edges are full if their room is less than 1/10 of the connections on draining edges
	minor = 0.1 // share of the largest deficit below which an edge gets the minimum weight
)
