package server

import (
	"testing"
	"time"

	"github.com/skein-mesh/skein/internal/choice"
	fleetv1 "github.com/skein-mesh/skein/proto/gen/skein/fleet/v1"
)

func TestRolloutEndsOnlyAtAnInstanceThatHearsTheSource(t *testing.T) {
	const ready = fleetv1.EdgeState_EDGE_STATE_READY
	for name, c := range map[string]struct {
		blueReports bool
		silent      []string
		ended       bool
		chosen      string
	}{
		"blue has gone too":          {ended: true, chosen: "green"},
		"blue reports":               {blueReports: true, ended: true, chosen: "blue"},
		"one edge of blue is silent": {blueReports: true, silent: []string{"blue"}, ended: true, chosen: "blue"},
		"all of blue is silent":      {silent: []string{"blue"}, chosen: "blue"},
	} {
		t.Run(name, func(t *testing.T) {
			rollout := &fleetv1.Rollout{From: "blue", To: "green", Rate: 1}
			b := fleetState{overrides: &fleetv1.Overrides{Seq: 1, Rollout: rollout}}
			choice.Store(b.overrides, &fleetv1.Choice{Chosen: "green", Waiting: "blue", Abortable: true})
			now := time.Unix(1e9, 0)
			b.rollout.begin(rollout, now)

			// Green starts again after a gap.
			now = now.Add(time.Minute)
			edges := []*fleetv1.Edge{{Id: "green-2", Incarnation: 2, Group: "green", State: ready}}
			if c.blueReports {
				edges = append(edges, &fleetv1.Edge{Id: "blue-1", Incarnation: 1, Group: "blue", State: ready, UptimeMs: 1e6})
			}

			var inEffect *fleetv1.Overrides
			var ended bool
			for end := now.Add(2 * allHeard); now.Before(end); now = now.Add(time.Second) {
				for _, e := range edges {
					b.rollout.hear(e, now)
				}
				inEffect, ended = b.inEffect(choice.Fleet{Edges: edges, Silent: c.silent}, now)
				for _, e := range edges {
					e.UptimeMs += 1000
				}
			}

			gone, chosen := inEffect.GetEndedRollout().GetGone(), choice.Of(inEffect).GetChosen()
			if gone != "green" || ended != c.ended || chosen != c.chosen {
				t.Errorf("got %q gone, the end %t and %q chosen, want green, %t and %q", gone, ended, chosen, c.ended, c.chosen)
			}
		})
	}
}
