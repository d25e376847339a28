package simulate

import (
	"math"

	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
	"github.com/skein-mesh/skein/services/presence/balance"
)

// ownShare is rebalancing without a planner. Each edge knows the last reports of all
// edges, sets its own weight by what it needs, and closes its own surplus after load
// balancers had the time to read the weights.
type ownShare struct{ settings balance.Settings }

func (s ownShare) step(w *world) {
	const (
		band    = 0.02 // of the average: smaller differences are ignored
		highest = 256
	)

	total, capacity := 0.0, 0.0
	for _, e := range w.edges {
		if e.lastReport != nil && e.state != gone {
			total += float64(e.lastReport.GetConnections())
		}
		if e.state == ready {
			capacity += float64(e.capacity)
		}
	}

	deficit := map[*edge]float64{}
	var maxDeficit, surplus, receivers float64
	edges := readyEdges(w)
	for _, e := range edges {
		d := total*float64(e.capacity)/capacity - float64(e.lastReport.GetConnections())
		deficit[e] = d
		maxDeficit = max(maxDeficit, d)
		surplus += max(-d, 0)
		if d > band*total/float64(len(edges)) {
			receivers++
		}
	}

	rate := 0.8 * min(s.settings.MovesPerSecond, s.settings.Arrivals*receivers)
	for _, e := range edges {
		h := &meshv1.Hint{Weight: 100}
		switch d := deficit[e]; {
		case receivers == 0:
		case d > 0:
			h.Weight = uint32(max(2, math.Round(highest*d/maxDeficit)))
		default:
			h.Weight = 1
			if e.weight == 1 && w.now-e.weightSince >= s.settings.WeightWait {
				h.MovedUntil = e.moved + uint64(-d)
				h.Rate = rate * -d / surplus
			}
		}
		e.receiveHint(h, "", w.now)
	}
}
