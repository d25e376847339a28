package balance

import (
	"testing"

	"google.golang.org/protobuf/proto"

	fleetv1 "github.com/skein-mesh/skein/proto/gen/skein/fleet/v1"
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

// If an arrival is reported before its move, the total is too high for a step. Its fall is no loss of clients.
func TestOutcomeBlamesOnlyClientsThatStayAway(t *testing.T) {
	const blamed = "; more moves than planned, after at least 2 clients stayed away for too long"
	type report struct{ moved, opened uint64 } // of the full edge, and of the new one
	for name, test := range map[string]struct {
		reports []report
		want    string
	}{
		"all return":         {[]report{{4, 4}, {4, 4}}, ""},
		"arrivals are early": {[]report{{4, 4}, {0, 2}, {4, 2}}, ""},
		"arrivals are late":  {[]report{{4, 2}, {4, 4}, {0, 2}}, ""},
		"two stay away":      {[]report{{4, 2}, {4, 4}}, blamed},
	} {
		w := newWorld(1, 1000, 0)
		for w.planner.run == nil {
			w.tick()
		}
		run, full, added := w.planner.run, w.edges[0], w.edges[1]
		run.predicted = 7
		for _, r := range append(test.reports, make([]report, Default().ReconnectWait/StepInterval+3)...) {
			full.Moved, full.Connections = full.GetMoved()+r.moved, full.GetConnections()-r.moved
			added.Opened, added.Connections = added.GetOpened()+r.opened, added.GetConnections()+r.opened
			w.now = w.now.Add(StepInterval)
			w.planner.Step(Sample{At: w.now, Edges: []*fleetv1.Edge{proto.CloneOf(full), proto.CloneOf(added)}})
		}
		if got := run.deviation(); run.moved != 8 || got != test.want {
			t.Errorf("%s: %d moves end with %q, want %q", name, run.moved, got, test.want)
		}
	}
}
