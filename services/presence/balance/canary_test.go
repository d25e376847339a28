package balance

import (
	"testing"
	"time"

	fleetv1 "github.com/skein-mesh/skein/proto/gen/skein/fleet/v1"
)

func TestCanaryIsStoppedOnlyIfItNeverRanOutOfClients(t *testing.T) {
	for name, c := range map[string]struct {
		emptyAt int
		stopped bool
	}{
		"no client moves":                      {-1, true},
		"its client leaves, and another comes": {1, false},
	} {
		stored := &fleetv1.Canary{Id: 1, Limits: []*fleetv1.CanaryLimit{{Edge: "b1", MovedUntil: 1}}}
		o := &fleetv1.Overrides{Rollout: &fleetv1.Rollout{From: "blue", To: "green", Paused: true, Canary: stored}}

		var trial canary
		for second := range 30 {
			e := &fleetv1.Edge{Id: "b1", Group: "blue", State: fleetv1.EdgeState_EDGE_STATE_READY, Connections: 1}
			if second == c.emptyAt {
				e.Connections = 0
			}
			trial.step(Sample{At: time.Unix(int64(second), 0), Edges: []*fleetv1.Edge{e}, Overrides: o}, true)
		}

		if got := trial.status(); got.GetMoving() || (got.GetStopped() != "") != c.stopped {
			t.Errorf("%s: got %v, want that it has ended, and stopped %v", name, got, c.stopped)
		}
	}
}
