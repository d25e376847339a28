package server

import (
	"testing"
	"time"

	"github.com/skein-mesh/skein/internal/choice"
	fleetv1 "github.com/skein-mesh/skein/proto/gen/skein/fleet/v1"
)

func TestInstanceThatIsCutOffFromTheSourceDoesNotEndTheRollout(t *testing.T) {
	for _, silent := range [][]string{nil, {"blue"}} {
		var w rolloutWatch
		now := time.Unix(1e9, 0)
		w.begin(&fleetv1.Rollout{From: "blue", To: "green"}, now)

		// Green starts again after a gap.
		now = now.Add(time.Minute)
		green := &fleetv1.Edge{Id: "green-2", Incarnation: 2, Group: "green", State: fleetv1.EdgeState_EDGE_STATE_READY}
		fleet := choice.Fleet{Edges: []*fleetv1.Edge{green}, Silent: silent}

		var gone string
		var certain bool
		for end := now.Add(2 * allHeard); now.Before(end); now = now.Add(time.Second) {
			w.hear(green, now)
			gone, certain = w.judge(fleet, now)
			green.UptimeMs += 1000
		}

		if want := silent == nil; gone != "green" || certain != want {
			t.Errorf("with the silent groups %v: got %q and %t, want green and %t", silent, gone, certain, want)
		}
	}
}
