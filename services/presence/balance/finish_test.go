package balance

import (
	"testing"
	"time"

	fleetv1 "github.com/skein-mesh/skein/proto/gen/skein/fleet/v1"
)

func TestLastClientsOfARolloutDoNotWaitForTheWeightsOfItsTarget(t *testing.T) {
	const wait = 3 * time.Second
	for name, c := range map[string]struct {
		left        int
		ageMs       uint64 // of the minimum weight of the target's full edge
		waits       bool
		targetMoves int
	}{
		"one client is left":       {1, 0, false, 0},
		"many clients are left":    {500, 0, true, 2},
		"no client is left":        {0, 0, true, 2},
		"the weight has been read": {1, 60_000, false, 2},
	} {
		source := &node{Edge: &fleetv1.Edge{Group: "blue", Weight: floor}, weight: floor, moves: c.left}
		full := &node{Edge: &fleetv1.Edge{Group: "green", Weight: floor, WeightAgeMs: c.ageMs}, weight: floor, moves: 2}
		p := &pool{nodes: []*node{source, full}, from: "blue", sourceIsLow: true}

		p.finishFirst(wait)
		waits := p.weightsPending(wait) != nil
		if waits != c.waits || full.moves != c.targetMoves || source.moves != c.left {
			t.Errorf("%s: got waiting %v with %d and %d moves, want %+v", name, waits, source.moves, full.moves, c)
		}
	}
}

func TestAbortEmptiesAnEdgeThatItsRolloutHasFilled(t *testing.T) {
	source := &node{Edge: &fleetv1.Edge{Group: "green"}, count: 1, gives: true, filling: true}
	target := &node{Edge: &fleetv1.Edge{Group: "blue"}, count: 11, share: 100, takes: true}
	p := &pool{nodes: []*node{source, target}, count: 12, from: "green", inRollout: true}

	p.planMoves(0)
	if source.moves != 1 {
		t.Errorf("got %d moves, want that the last client moves", source.moves)
	}
}
