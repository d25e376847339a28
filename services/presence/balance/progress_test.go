package balance

import (
	"strings"
	"testing"

	fleetv1 "github.com/skein-mesh/skein/proto/gen/skein/fleet/v1"
)

func TestMovesWithoutAnEffectStopUntilAnOperatorRepeatsThem(t *testing.T) {
	for _, clients := range []int{200, 30_000} {
		for _, rollout := range []bool{false, true} {
			w := newWorld(1, clients, 0, 0)
			w.sticky = 1
			if rollout {
				for i, group := range []string{"blue", "green", "green"} {
					w.edges[i].Group = group
				}
				w.overrides = &fleetv1.Overrides{Seq: 1, Rollout: &fleetv1.Rollout{From: "blue", To: "green", Rate: 100}}
			}
			w.until(3600)
			const why = "return to the same edges"
			s := w.last.Status
			if w.moves > clients*11/10 || s.GetCurrent() != nil || !strings.Contains(s.GetLast().GetOutcome(), why) || !strings.Contains(strings.Join(s.GetWarnings(), " "), why) {
				t.Fatalf("%d clients, rollout %v: %d moves, %v", clients, rollout, w.moves, s)
			}
			w.sticky = 0
			w.planner.Apply()
			if !w.until(3600) || w.counts()[0] > clients/2 {
				t.Errorf("%d clients, rollout %v: the repaired load balancer leaves %v", clients, rollout, w.counts())
			}
		}
	}
}

func TestMovesWithSomeEffectContinue(t *testing.T) {
	for seed := range uint64(20) {
		w := newWorld(seed, 3000, 0, 0)
		w.sticky = 0.7
		if !w.until(3600) || w.counts()[0] > 1300 {
			t.Errorf("seed %d: ended with %v", seed, w.counts())
		}
	}
}
