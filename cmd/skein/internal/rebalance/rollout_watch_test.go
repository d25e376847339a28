package rebalance

import (
	"io"
	"strconv"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/skein-mesh/skein/cmd/skein/internal/output"
	fleetv1 "github.com/skein-mesh/skein/proto/gen/skein/fleet/v1"
)

// rolled returns the last update of a plain rollout that moves all clients of blue in its first second. green has a
// report for each second from the start, and the last one stays.
func rolled(t *testing.T, clients uint64, green ...*fleetv1.Edge) output.Update {
	t.Helper()
	stored := &fleetv1.Overrides{Seq: 1, Rollout: &fleetv1.Rollout{From: "blue", To: "green"}}
	look := func(second int) snapshot {
		b := &fleetv1.Edge{Id: "b1", Group: "blue", State: fleetv1.EdgeState_EDGE_STATE_READY, UptimeMs: 60_000}
		g := &fleetv1.Edge{Id: "g1", Group: "green", State: fleetv1.EdgeState_EDGE_STATE_READY, UptimeMs: 60_000}
		proto.Merge(g, green[min(second, len(green)-1)])
		if second == 0 {
			b.Connections = clients
		} else {
			b.Moved = clients
		}

		status := &fleetv1.Status{Overrides: stored}
		return snapshot{at: time.Unix(int64(second), 0), edges: []*fleetv1.Edge{b, g}, status: status}
	}

	w := newWatch(stored, look(0))
	for second := 1; second < 30; second++ {
		if u := w.rollout(look(second)); u.Done {
			return u
		}
	}
	t.Fatal("the rollout does not end")
	return output.Update{}
}

func TestPlainRolloutEndsAlthoughRejectedClientsKeepReachingTheOldGroup(t *testing.T) {
	const ready = fleetv1.EdgeState_EDGE_STATE_READY
	stored := &fleetv1.Overrides{Seq: 1, Rollout: &fleetv1.Rollout{From: "blue", To: "green"}}
	look := func(second uint64) snapshot {
		edges := []*fleetv1.Edge{
			{Id: "b1", Group: "blue", State: ready, Connections: (second + 1) % 2, Moved: (second + 1) / 2},
			{Id: "g1", Group: "green", State: ready},
		}
		at := time.Unix(1, 0).Add(time.Duration(second) * time.Second)
		return snapshot{at: at, edges: edges, status: &fleetv1.Status{Overrides: stored}}
	}

	w := newWatch(stored, look(0))
	for second := range uint64(30) {
		if w.rollout(look(second + 1)).Done {
			return
		}
	}
	t.Error("the rollout does not end")
}

func TestPlainRolloutFailsOnlyIfClientsStayRejected(t *testing.T) {
	type edge = fleetv1.Edge
	sockets := func(accepted, rejected uint64) *edge {
		activity := &fleetv1.Activity{RejectedSockets: counts("token_missing", rejected)}
		return &edge{Opened: accepted, Connections: accepted, Channels: accepted, Activity: activity}
	}
	joins := func(accepted, rejected uint64) *edge {
		activity := rejectedJoins("join_unmatched", rejected, accepted)
		return &edge{Opened: accepted, Connections: accepted, Activity: activity}
	}
	churned := sockets(15, 200)
	churned.Opened = 40

	for name, c := range map[string]struct {
		clients uint64
		green   []*edge
		fails   bool
	}{
		"all fetch a new token": {30, []*edge{{}, sockets(0, 60), sockets(0, 90), sockets(30, 90)}, false},
		"new tokens come slowly": {
			30, []*edge{{}, sockets(0, 60), sockets(0, 90), sockets(1, 90), sockets(2, 90), sockets(3, 90), sockets(30, 90)},
			false,
		},
		"all stay rejected":                   {30, []*edge{{}, sockets(0, 90)}, true},
		"half stay rejected":                  {30, []*edge{{}, sockets(15, 90)}, true},
		"half stay rejected, others churn":    {30, []*edge{{}, churned}, true},
		"half stay rejected in a repetition":  {1, []*edge{sockets(15, 90), sockets(16, 150)}, true},
		"a forbidden join in an idle fleet":   {0, []*edge{{}, joins(1, 1)}, false},
		"many joins fail in an idle fleet":    {0, []*edge{{}, joins(9, 27)}, true},
		"the join of the only client fails":   {1, []*edge{{}, joins(1, 1)}, true},
		"the same join fails in a repetition": {0, []*edge{joins(1, 4), joins(1, 5)}, true},
	} {
		if u := rolled(t, c.clients, c.green...); (u.Failure != nil) != c.fails {
			t.Errorf("%s: got %v, want a failure: %v", name, u.Failure, c.fails)
		}
	}
}

func TestAbortFailsIfItsTargetStaysUnheard(t *testing.T) {
	stored := &fleetv1.Overrides{Seq: 1, Rollout: &fleetv1.Rollout{From: "green", To: "blue", Abort: true}}
	look := func(second int64) snapshot {
		return snapshot{
			at:      time.Unix(second, 0),
			edges:   []*fleetv1.Edge{{Id: "g1", Group: "green", State: fleetv1.EdgeState_EDGE_STATE_READY}},
			unheard: []*fleetv1.UnheardEdge{{Id: "b1", Group: new("blue")}},
			status:  &fleetv1.Status{Overrides: stored},
		}
	}

	w := newWatch(stored, look(0))
	for second := range int64(60) {
		if u := w.abort(look(second)); u.Done {
			t.Fatalf("the abort has ended after %d s with %v, want that it waits for a minute", second, u.Failure)
		}
	}

	const want = "b1 runs, but does not report to presence"
	if u := w.abort(look(60)); !u.Done || u.Failure == nil || !strings.Contains(u.Failure.Error(), want) {
		t.Errorf("got the end %t with %v, want a failure with %q", u.Done, u.Failure, want)
	}
}

// An edge drains for 3 s, so a watch that skips snapshots would take a planned restart for a crash.
func TestLongIntervalOnlyThinsOutTheOutput(t *testing.T) {
	var text strings.Builder
	run := rolloutRun{follower: follower{interval: time.Hour}, api: planner(t, &fleetv1.Status{})}
	run.out = &output.Printer{Stdout: &text, Stderr: io.Discard}

	snapshots := 0
	err := run.wait(t.Context(), "", func(snapshot) output.Update {
		snapshots++
		return output.Update{Line: strconv.Itoa(snapshots), Done: snapshots == 3}
	})
	if err != nil || text.String() != "1\n3\n" {
		t.Errorf("got %q and %v, want the first and the last update", text.String(), err)
	}
}
