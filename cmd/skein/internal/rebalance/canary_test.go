package rebalance

import (
	"strings"
	"testing"

	fleetv1 "github.com/skein-mesh/skein/proto/gen/skein/fleet/v1"
)

func TestCanaryNeedsALoadBalancerThatReadsBothGroups(t *testing.T) {
	for name, c := range map[string]struct {
		blue, green bool
		greenAgeMs  uint64
		waits       bool
	}{
		"both":              {true, true, 0, false},
		"neither":           {false, false, 0, false},
		"only blue":         {true, false, 0, true},
		"green was removed": {true, true, 60_000, true},
	} {
		s := snapshot{edges: []*fleetv1.Edge{
			{Group: "blue", Polled: c.blue},
			{Group: "green", State: fleetv1.EdgeState_EDGE_STATE_READY, Polled: c.green, PollAgeMs: c.greenAgeMs},
		}}
		reason := hindrance(s, &fleetv1.Rollout{From: "blue", To: "green"})
		if strings.Contains(reason, "add green to it") != c.waits {
			t.Errorf("%s: got %q, want waiting %v", name, reason, c.waits)
		}
	}
}

func TestWayBackOfACanary(t *testing.T) {
	canary := func(id uint64) *fleetv1.Rollout {
		return &fleetv1.Rollout{From: "blue", To: "green", Paused: true, Canary: &fleetv1.Canary{Id: id}}
	}

	for name, c := range map[string]struct {
		shown        *fleetv1.Overrides
		aborts, errs bool
	}{
		"in effect":        {&fleetv1.Overrides{Seq: 5, Rollout: canary(1)}, true, false},
		"replaced":         {&fleetv1.Overrides{Seq: 6, Rollout: canary(2)}, false, false},
		"not received yet": {&fleetv1.Overrides{Seq: 4}, false, true},
	} {
		back, err := wayBack(c.shown, canary(1), 5)
		if back.GetAbort() != c.aborts || (err != nil) != c.errs {
			t.Errorf("%s: got %v and %v, want an abort %v and an error %v", name, back, err, c.aborts, c.errs)
		}
	}
}
