package balance

import (
	"slices"
	"strings"
	"testing"
	"time"

	fleetv1 "github.com/skein-mesh/skein/proto/gen/skein/fleet/v1"
)

func TestMovesWaitOnlyForAMissingEdgeThatMayHaveClients(t *testing.T) {
	for _, tt := range []struct {
		name      string
		state     fleetv1.EdgeState
		reconnect int // clients of the missing edge
		want      time.Duration
	}{
		{"stalled", fleetv1.EdgeState_EDGE_STATE_READY, 0, longestSilence - StepInterval},
		{"crashed", fleetv1.EdgeState_EDGE_STATE_READY, 700, 0},
		{"drained", fleetv1.EdgeState_EDGE_STATE_DRAINING, 0, 0},
	} {
		t.Run(tt.name, func(t *testing.T) {
			w := newWorld(1, 1000, 1000, 1000)
			w.until(20)
			w.edges[0].State = tt.state
			w.tick()
			w.edges = w.edges[1:]
			for range tt.reconnect {
				w.arrive()
			}
			silent := func(g *fleetv1.Gate) bool {
				return g.GetName() == GateMembership && strings.HasPrefix(g.GetReason(), "e01 has stopped reporting")
			}
			var waited time.Duration
			for range 120 {
				w.tick()
				if slices.ContainsFunc(w.last.Status.GetGates(), silent) {
					waited += StepInterval
				}
			}
			if waited != tt.want {
				t.Errorf("the planner waited %s for the edge, want %s", waited, tt.want)
			}
		})
	}
}

func TestMovesDoNotWaitForAMissingEdgeThatHadNoClients(t *testing.T) {
	var s silence
	idle := &fleetv1.Edge{Id: "idle", State: fleetv1.EdgeState_EDGE_STATE_READY}
	now := time.Unix(1e9, 0)
	step := func(clients uint64, others ...*fleetv1.Edge) {
		busy := &fleetv1.Edge{Id: "busy", State: fleetv1.EdgeState_EDGE_STATE_READY, Connections: clients}
		now = now.Add(StepInterval)
		s.step(Sample{At: now, Edges: append(others, busy)})
	}

	step(60)
	step(60, idle)
	step(59) // the idle edge has crashed, and a client of the other one has left

	if len(s.edges) > 0 {
		t.Errorf("the planner waits for %v, want no edge", s.edges)
	}
}

// An operator aborts a rollout because an edge of the new version hangs.
func TestRolloutWaitsForASilentEdgeOfTheOldGroupOnlyAtItsEnd(t *testing.T) {
	w := newWorld(1, 1000, 1000, 0, 0)
	for i, group := range []string{"green", "green", "blue", "blue"} {
		w.edges[i].Group = group
	}
	w.until(20)
	w.edges = w.edges[1:]
	w.overrides = &fleetv1.Overrides{Seq: 1, Rollout: &fleetv1.Rollout{From: "green", To: "blue", Rate: 500}}
	for range 30 {
		w.tick()
	}
	if w.edges[0].GetConnections() > 0 {
		t.Errorf("edges have %v, want no client on the first", w.counts())
	}
	s := w.last.Status
	if gates := s.GetGates(); s.GetCurrent() == nil || len(gates) != 1 || gates[0].GetName() != GateMembership {
		t.Errorf("run %v with gates %v, want one that waits for the silent edge", s.GetCurrent(), gates)
	}
}
