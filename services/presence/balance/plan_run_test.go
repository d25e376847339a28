package balance

import (
	"testing"

	fleetv1 "github.com/skein-mesh/skein/proto/gen/skein/fleet/v1"
)

func TestOutcomeCountsTheRemainingConnections(t *testing.T) {
	for left, want := range map[int]string{1: "balanced except for 1 connection", 2: "balanced except for 2 connections"} {
		p := New(Default(), "p1")
		p.run = &planRun{moved: 100}
		f := newFleet(Sample{Edges: newWorld(1, 1000+left, 1000-left).edges}, p.pressure.factor)
		f.pools[0].planMoves(0)
		if got := p.outcome(f, []*fleetv1.Gate{{Name: GateWeights}}); got != want {
			t.Errorf("the outcome is %q, want %q", got, want)
		}
	}
}

// An edge follows its last hint until the next one arrives.
func TestRecordIncludesMovesThatAreReportedAfterItsEnd(t *testing.T) {
	w := newWorld(1, 2000, 0)
	for len(w.planner.History()) == 0 {
		w.tick()
	}
	w.edges[0].Moved += 7
	w.tick()
	if got, want := w.last.Status.GetLast().GetMoved(), w.edges[0].GetMoved(); got != want {
		t.Errorf("the record has %d moves, want %d", got, want)
	}
}
