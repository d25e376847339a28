package rebalance

import (
	"strings"
	"testing"
	"time"

	fleetv1 "github.com/skein-mesh/skein/proto/gen/skein/fleet/v1"
)

func TestWaitForTheNextMoveEnds(t *testing.T) {
	const never = time.Hour
	handler := &fleetv1.Pace{Limit: fleetv1.PaceLimit_PACE_LIMIT_HANDLER, Handler: "app:50051"}
	for name, c := range map[string]struct {
		change func(s snapshot)
		ends   time.Duration
		reason string
	}{
		"a broken handler": {func(s snapshot) { s.edges[0].Pace = handler }, 5 * time.Minute, "b1 waits for handler app"},
		"a closed gate": {
			func(s snapshot) { s.status.Gates = []*fleetv1.Gate{{Name: "weights", Reason: "nobody reads"}} },
			5 * time.Minute, "nobody reads",
		},
		"no reason":  {func(snapshot) {}, 5 * time.Minute, "the edges give no reason"},
		"a low rate": {func(s snapshot) { s.status.Overrides.Rollout.Rate = 1.0 / 512 }, 1024 * time.Second, "17m4s"},
		"slow moves": {func(s snapshot) { s.edges[0].Moved = uint64(s.at.Unix() / 240) }, never, ""},
		"a pause":    {func(s snapshot) { s.status.Overrides.Rollout.Paused = true }, never, ""},
		"a drain":    {func(s snapshot) { s.edges[0].State = fleetv1.EdgeState_EDGE_STATE_DRAINING }, never, ""},
	} {
		t.Run(name, func(t *testing.T) {
			look := func(after time.Duration) snapshot {
				o := &fleetv1.Overrides{Seq: 1, Rollout: &fleetv1.Rollout{From: "blue", To: "green", Rate: 100}}
				s := snapshot{at: time.Unix(1, 0).Add(after), edges: begun(), status: &fleetv1.Status{Overrides: o}}
				c.change(s)
				return s
			}

			w := newWatch(look(0).status.GetOverrides(), look(0))
			after, u := time.Duration(0), w.abort(look(0))
			for !u.Done && after < never {
				after += time.Second
				u = w.abort(look(after))
			}
			if after != c.ends || u.Done && (u.Failure == nil || !strings.Contains(u.Failure.Error(), c.reason)) {
				t.Errorf("got %v after %s, want %q after %s", u.Failure, after, c.reason, c.ends)
			}
		})
	}
}
