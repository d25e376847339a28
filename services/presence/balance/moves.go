package balance

import (
	"cmp"
	"math"
	"slices"
)

// apportion splits total in proportion to weights, with the largest remainder method:
// each edge gets the integer part of its quota, and the edges with the largest remainders
// get one more until nothing is left. If remainders are equal, the edge with more
// connections is first, so that no connection moves only because of rounding. Weights are
// not negative. If all are 0, all parts are 0.
func apportion(total int, weights []float64, have []int) []int {
	parts := make([]int, len(weights))
	sum := 0.0
	for _, w := range weights {
		sum += w
	}
	if sum == 0 || total == 0 {
		return parts
	}

	order := make([]int, 0, len(weights))
	remainders := make([]float64, len(weights))
	left := total
	for i, w := range weights {
		quota := float64(total) * w / sum
		parts[i] = int(math.Floor(quota + epsilon))
		remainders[i] = quota - float64(parts[i])
		left -= parts[i]
		if w > 0 {
			order = append(order, i)
		}
	}

	slices.SortStableFunc(order, func(a, b int) int {
		if d := remainders[b] - remainders[a]; math.Abs(d) > epsilon {
			return cmp.Compare(d, 0)
		}
		return cmp.Compare(have[b], have[a])
	})
	for _, i := range order[:min(max(left, 0), len(order))] {
		parts[i]++
	}
	return parts
}

// epsilon is smaller than the difference of any two remainders, and larger than the
// rounding error. There are fewer than 2^31 connections and 10,000 edges.
const epsilon = 1e-7

// planMoves sets the targets and the moves of a pool. away is the number of moved connections
// that have not reconnected yet. An edge that received connections in this plan keeps a
// small surplus.
func (p *pool) planMoves(away int) {
	p.away = away
	weights, have := make([]float64, len(p.nodes)), make([]int, len(p.nodes))
	for i, n := range p.nodes {
		weights[i], have[i] = n.share, n.count
	}

	for i, target := range apportion(p.count+away, weights, have) {
		n := p.nodes[i]
		n.target = target
		leaves := p.inRollout && n.GetGroup() == p.from // an abort can reverse the plan that has filled it
		if n.filling && n.nearTarget() && !leaves {
			n.gives = false
		}
	}

	p.pair()
}

// pair sets the moves of each edge: its surplus. If all surpluses are larger than the
// deficits of the receiving edges, the moves are reduced to the deficits.
func (p *pool) pair() {
	surplus, room := 0, totalDeficit(p.nodes)
	weights, have := make([]float64, len(p.nodes)), make([]int, len(p.nodes))
	for i, n := range p.nodes {
		if n.gives {
			have[i] = max(0, n.count-n.target)
		}
		weights[i] = float64(have[i])
		surplus += have[i]
	}

	moves := have
	if surplus > room {
		moves = apportion(room, weights, have)
	}
	for i, n := range p.nodes {
		n.moves = moves[i]
	}
}

// movesOf returns the total number of moves.
func movesOf(nodes []*node) int {
	sum := 0
	for _, n := range nodes {
		sum += n.moves
	}
	return sum
}

// totalDeficit returns the total deficit of the edges that may receive connections.
func totalDeficit(nodes []*node) int {
	sum := 0
	for _, n := range nodes {
		if n.takes {
			sum += n.deficit()
		}
	}
	return sum
}
