package rebalance

import (
	"strings"
	"testing"
	"time"

	"github.com/skein-mesh/skein/internal/choice"
	fleetv1 "github.com/skein-mesh/skein/proto/gen/skein/fleet/v1"
)

// canaryOf returns the verdict for one pair of reports a second. All but the first come after the moves.
func canaryOf(reports ...[2]*fleetv1.Edge) verdict {
	look := func(second int) snapshot {
		blue, green := reports[second][0], reports[second][1]
		blue.Id, blue.Group, blue.UptimeMs = "b1", "blue", 60_000
		green.Id, green.Group, green.UptimeMs = "g1", "green", 60_000
		return snapshot{at: time.Unix(int64(second+1), 0), edges: []*fleetv1.Edge{blue, green}}
	}

	v := newEvidence(&fleetv1.Overrides{Seq: 1, Rollout: &fleetv1.Rollout{From: "blue", To: "green"}}, look(0))
	v.movesOver = v.now
	for second := 1; second < len(reports); second++ {
		v.note(look(second))
	}
	return v.verdict(true)
}

func serving(connections, channels uint64) *fleetv1.Edge {
	return &fleetv1.Edge{Opened: connections, Connections: connections, Channels: channels}
}

func TestOldGroupExcusesOnlyItsOwnReasons(t *testing.T) {
	old := &fleetv1.Activity{RejectedJoins: counts("join_refused", 100)}
	refusing := failedPushes("push_failed", 90, 90)
	refusing.RejectedJoiners = new(uint64(0))

	for name, c := range map[string]struct {
		blue, green     *fleetv1.Activity
		failed, unknown bool
	}{
		"another reason":             {old, rejectedJoins("join_unauthorized", 20, 20), true, false},
		"an exact count":             {rejectedJoins("join_refused", 90, 90), rejectedJoins("new", 20, 20), true, false},
		"the same reason":            {old, rejectedJoins("join_refused", 20, 20), false, true},
		"the same, for few clients":  {old, rejectedJoins("join_refused", 2, 2), false, false},
		"pushes for another reason":  {refusing, failedPushes("push_denied", 20, 20), true, false},
		"pushes for the same reason": {refusing, failedPushes("push_failed", 20, 20), false, false},
		"pushes fail only in green":  {rejectedJoins("other", 1, 1), failedPushes("push_failed", 20, 20), true, false},
		"blue does not count these":  {old, failedPushes("push_failed", 20, 20), false, false},
	} {
		green := &fleetv1.Edge{Opened: 20, Channels: 20, Activity: c.green}
		v := judgedBeside(c.blue, c.blue, true, &fleetv1.Edge{}, green)
		if v.failed() != c.failed || v.joinsAreUnknown != c.unknown {
			t.Errorf("%s: got %+v, want failed %v and unknown joins %v", name, v, c.failed, c.unknown)
		}
	}
}

func TestChangesOfTopicsAreNoLostChannels(t *testing.T) {
	for name, c := range map[string]struct {
		blue, green [3]uint64 // channels
		failed      bool
	}{
		"only green loses them": {[3]uint64{200, 200, 200}, [3]uint64{40, 0, 40}, true},
		"one large page":        {[3]uint64{200, 200, 200}, [3]uint64{238, 38, 238}, false},
		"all change their room": {[3]uint64{100, 0, 100}, [3]uint64{20, 0, 20}, false},
	} {
		reports := [][2]*fleetv1.Edge{{serving(100, c.blue[0]), {}}}
		for i := range c.blue {
			reports = append(reports, [2]*fleetv1.Edge{serving(100, c.blue[i]), serving(20, c.green[i])})
		}
		if v := canaryOf(reports...); v.failed() != c.failed {
			t.Errorf("%s: got %+v, want failed %v", name, v, c.failed)
		}
	}
}

func TestNewGroupNeedsChannelsIfTheOldOneHasThem(t *testing.T) {
	for channels, want := range map[uint64]bool{0: true, 5: true, 200: false} {
		v := canaryOf(
			[2]*fleetv1.Edge{serving(100, channels), {}},
			[2]*fleetv1.Edge{serving(100, channels), serving(20, 0)},
		)
		if v.hasArrivals() != want {
			t.Errorf("blue has %d channels: got %+v, want arrivals %v", channels, v, want)
		}
	}
}

func TestVisitorArrivesWhileTheTestersLeave(t *testing.T) {
	moved := &fleetv1.Edge{Connections: 80, Channels: 160, Moved: 20}
	rejected := &fleetv1.Activity{RejectedSockets: counts("token_expired", 12)}
	v := canaryOf(
		[2]*fleetv1.Edge{serving(100, 200), serving(20, 400)},
		[2]*fleetv1.Edge{serving(100, 200), {Opened: 21, Connections: 1, Channels: 2}},
		[2]*fleetv1.Edge{moved, {Opened: 40, Connections: 20, Channels: 40, Activity: rejected}},
	)
	if v.failed() || !v.hasArrivals() || v.Channels == 0 {
		t.Errorf("got %+v, want a pass with channels", v)
	}
}

func TestHandlerCallsOfANamespaceMayDiffer(t *testing.T) {
	c := comparison{differences: choice.Differences{Keys: []string{`namespaces["a"].handler_calls`}}}
	if err := c.checkNamespaces(); err != nil {
		t.Errorf("got %v, want no error", err)
	}

	c.differences.Keys = append(c.differences.Keys, `namespaces["a"].handler`)
	if err := c.checkNamespaces(); err == nil || strings.Contains(err.Error(), "handler_calls") {
		t.Errorf("got %v, want an error about the handler alone", err)
	}
}
