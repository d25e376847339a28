package rebalance

import (
	"strings"
	"testing"
	"time"

	fleetv1 "github.com/skein-mesh/skein/proto/gen/skein/fleet/v1"
)

// busyFleet has a blue with 10,000 clients, which closes ten of them and delays a hundred pushes every second.
type busyFleet struct {
	moved uint64
	green func(second uint64) *fleetv1.Edge
}

// judge returns the failure of a command that watches the fleet for 45 s, or "". The clients move after 5 s.
func (f busyFleet) judge(canary bool) string {
	look := func(second uint64) snapshot {
		age := 3600 + second
		blue := &fleetv1.Edge{Id: "b1", Group: "blue", Connections: 10_000, UptimeMs: age * 1000}
		blue.Activity = &fleetv1.Activity{Closed: counts("too_big", 10*age), FailedPushes: counts("rate_limited", 100*age)}

		green := &fleetv1.Edge{}
		if second >= 5 {
			blue.Moved, green = f.moved, f.green(second-5)
		}
		green.Id, green.Group, green.UptimeMs, green.Channels = "g1", "green", age*1000, green.GetConnections()
		return snapshot{at: time.Unix(int64(age), 0), edges: []*fleetv1.Edge{blue, green}}
	}

	v := newEvidence(&fleetv1.Overrides{Seq: 1, Rollout: &fleetv1.Rollout{From: "blue", To: "green"}}, look(0))
	for second := range uint64(45) {
		v.note(look(second + 1))
		if canary && second == 8 {
			v.movesOver = v.now
		}
	}

	got := v.verdict(canary)
	if got.failed() {
		return got.reason()
	}
	return ""
}

func TestEdgeThatStartsLaterIsNotTakenForOneOfTheLastRelease(t *testing.T) {
	edge := func(id, group string) *fleetv1.Edge {
		return &fleetv1.Edge{Id: id, Group: group, Activity: &fleetv1.Activity{RejectedJoiners: new(uint64)}}
	}
	first := []*fleetv1.Edge{edge("b1", "blue"), edge("g1", "green")}
	stored := &fleetv1.Overrides{Seq: 1, Rollout: &fleetv1.Rollout{From: "blue", To: "green"}}
	v := newEvidence(stored, snapshot{at: time.Unix(1, 0), edges: first})
	v.established = true
	v.note(snapshot{at: time.Unix(2, 0), edges: append(first, edge("g2", "green"))})

	if usual := v.usual(); usual.lacksOtherPushers || usual.lacksStreams {
		t.Errorf("the baseline lacks counters that all edges report: %+v", usual)
	}
}

// closing is a green that closes some of its clients after 3 s. Meanwhile it gets clients that blue closes as well,
// which reconnect to it for 8 s, and are closed every 2 s.
func closing(clients, closed, misbehaving uint64) func(uint64) *fleetv1.Edge {
	return func(second uint64) *fleetv1.Edge {
		opened := clients + misbehaving*min(second/2+1, 4)
		closes := misbehaving * min(second/2, 4)
		if second >= 3 {
			closes += closed
		}
		activity := &fleetv1.Activity{Closed: counts("too_big", closes)}
		return &fleetv1.Edge{Opened: opened, Connections: opened - closes, Activity: activity}
	}
}

// delaying is a green with 20 clients, some of which cause a number of delayed pushes every second.
func delaying(clients, pushes uint64) func(uint64) *fleetv1.Edge {
	return func(second uint64) *fleetv1.Edge {
		return &fleetv1.Edge{Opened: 20, Connections: 20, Activity: &fleetv1.Activity{
			FailedPushes: counts("rate_limited", pushes*second), FailedPushers: counts("rate_limited", clients),
		}}
	}
}

func refusing(second uint64) *fleetv1.Edge {
	activity := &fleetv1.Activity{RefusedConnections: counts("full", 18*second)}
	return &fleetv1.Edge{Opened: 2, Connections: 2, Activity: activity}
}

func TestCanaryBesideABusyGroup(t *testing.T) {
	const closes, fails = "closes or loses", "fails the pushes"

	for name, c := range map[string]struct {
		fleet busyFleet
		want  string // empty for a pass
	}{
		"it closes everybody":        {busyFleet{green: closing(20, 20, 0)}, closes},
		"it closes most":             {busyFleet{green: closing(20, 14, 0)}, closes},
		"it closes most visitors":    {busyFleet{green: closing(320, 290, 0)}, closes},
		"it closes misbehaving too":  {busyFleet{green: closing(20, 20, 5)}, closes},
		"it closes only misbehaving": {busyFleet{green: closing(20, 0, 20)}, ""},
		"a moved client misbehaves":  {busyFleet{green: closing(19, 0, 1)}, ""},
		"and most tabs are hidden":   {busyFleet{green: closing(3, 0, 1)}, ""},
		"it delays everybody":        {busyFleet{green: delaying(20, 20)}, fails},
		"it has too little room":     {busyFleet{green: refusing}, "rejects about"},
		"it delays one client":       {busyFleet{green: delaying(1, 100)}, ""},
	} {
		c.fleet.moved = 20
		if got := c.fleet.judge(true); (got == "") != (c.want == "") || !strings.Contains(got, c.want) {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

// The estimate of the usual losses is a little too low, which must not look as if the only other client were lost.
func TestCanaryOfVisitsThatAllEndWithoutAClose(t *testing.T) {
	gone := func(n uint64) *fleetv1.Activity { return &fleetv1.Activity{Closed: counts("gone", n)} }
	green := &fleetv1.Edge{Opened: 50, Activity: gone(50)}
	v := judgedBeside(gone(170), gone(170), true, &fleetv1.Edge{}, green)
	if lost := v.Checks[1].Lost; v.failed() || lost == 0 {
		t.Errorf("got %+v, want a pass with a few lost connections", v)
	}
}

// After a canary, the new group gets all clients, and so all their usual failures.
func TestRolloutBesideABusyGroup(t *testing.T) {
	for closesPerSecond, fails := range map[uint64]bool{10: false, 100: true} {
		green := func(second uint64) *fleetv1.Edge {
			closes := closesPerSecond * second
			activity := &fleetv1.Activity{Closed: counts("too_big", closes)}
			return &fleetv1.Edge{Opened: 10_000 + closes, Connections: 10_000, Activity: activity}
		}

		fleet := busyFleet{moved: 10_000, green: green}
		if got := fleet.judge(false); (got != "") != fails {
			t.Errorf("%d closes a second: got %q, want failed %v", closesPerSecond, got, fails)
		}
	}
}
