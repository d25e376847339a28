package balance

import (
	"testing"

	"google.golang.org/protobuf/proto"
)

// The first sample of a new planner can already contain the arrivals of moves that the second one reports.
func TestNewPlannerDoesNotWaitForClientsThatArrivedBeforeIt(t *testing.T) {
	for replaced := 10; replaced < 45; replaced += 4 {
		w := newWorld(1, 1000, 1000, 1000, 0)
		w.perfect = true
		for _, e := range w.edges[:3] {
			w.late = append(w.late, proto.CloneOf(e))
		}
		for range replaced {
			w.tick()
		}
		w.replacePlanner("p2")
		if !w.until(80) {
			t.Errorf("replaced after %d s: 80 s later, edges have %v, gates %v", replaced, w.counts(), w.last.Status.GetGates())
		}
	}
}
