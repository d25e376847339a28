package balance

import (
	"testing"

	fleetv1 "github.com/skein-mesh/skein/proto/gen/skein/fleet/v1"
)

func TestReturnedGroupWaitsInAFleetWithoutClients(t *testing.T) {
	w := newWorld(1, 0, 0)
	green, blue := w.edges[0], w.edges[1]
	green.Group = "green"
	blue.Group = "blue"
	blue.UptimeMs = 0
	w.overrides = &fleetv1.Overrides{Seq: 2, EndedRollout: &fleetv1.EndedRollout{Gone: "blue"}}

	for range 5 {
		w.tick()
	}

	if green.GetWeight() != neutral || blue.GetWeight() != floor {
		t.Errorf("green has the weight %d and blue %d, want 100 and 1", green.GetWeight(), blue.GetWeight())
	}
}
