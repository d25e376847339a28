package rebalance

import (
	"context"
	"io"
	"math"
	"net"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"

	"github.com/skein-mesh/skein/cmd/skein/internal/command"
	"github.com/skein-mesh/skein/cmd/skein/internal/output"
	fleetv1 "github.com/skein-mesh/skein/proto/gen/skein/fleet/v1"
)

// fixedPlanner always has the same status, and a fleet in which the rollout has just begun.
type fixedPlanner struct {
	fleetv1.UnimplementedRebalanceServiceServer
	fleetv1.UnimplementedFleetServiceServer

	status *fleetv1.Status
}

func (f fixedPlanner) Status(context.Context, *fleetv1.StatusRequest) (*fleetv1.StatusResponse, error) {
	return &fleetv1.StatusResponse{Status: f.status}, nil
}

func (fixedPlanner) List(context.Context, *fleetv1.ListRequest) (*fleetv1.ListResponse, error) {
	return &fleetv1.ListResponse{Fleet: &fleetv1.Fleet{Edges: begun()}}, nil
}

func (fixedPlanner) CompareOptions(
	context.Context, *fleetv1.CompareOptionsRequest,
) (*fleetv1.CompareOptionsResponse, error) {
	return &fleetv1.CompareOptionsResponse{}, nil
}

func begun() []*fleetv1.Edge {
	return []*fleetv1.Edge{
		{Id: "b1", Group: "blue", State: fleetv1.EdgeState_EDGE_STATE_READY, Connections: 990, Moved: 10},
		{Id: "g1", Group: "green", State: fleetv1.EdgeState_EDGE_STATE_READY, Connections: 10},
	}
}

// planner returns a client of a [fixedPlanner] that runs until the test ends.
func planner(t *testing.T, status *fleetv1.Status) *command.Client {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	server := grpc.NewServer()
	fleetv1.RegisterRebalanceServiceServer(server, fixedPlanner{status: status})
	fleetv1.RegisterFleetServiceServer(server, fixedPlanner{})
	go server.Serve(listener)
	t.Cleanup(server.Stop)
	options := command.Options{PresenceInstances: []string{listener.Addr().String()}, Timeout: time.Minute}
	return &command.Client{Options: options, Getenv: func(string) string { return "" }}
}

// What the planner says of an earlier order is not the end of this one.
func TestRolloutWaitsForThePlanner(t *testing.T) {
	rollout := func(seq uint64, from, to string) *fleetv1.Status {
		r := &fleetv1.Rollout{From: from, To: to, Rate: 1}
		return &fleetv1.Status{Overrides: &fleetv1.Overrides{Seq: seq, Rollout: r}}
	}
	for _, c := range []struct {
		status *fleetv1.Status
		done   bool
		want   string
	}{
		{&fleetv1.Status{}, false, "Waiting for the planner"},
		{rollout(1, "blue", "green"), false, "Waiting for the planner"},
		{rollout(2, "blue", "green"), false, "blue to green ["},
		{rollout(3, "blue", "green"), false, "blue to green ["},
		{rollout(3, "green", "blue"), true, "replaced the rollout: rollout from green to blue at 1/s"},
		{&fleetv1.Status{Overrides: &fleetv1.Overrides{Seq: 3}}, true, "replaced the rollout: none"},
	} {
		ours := newWatch(rollout(2, "blue", "green").GetOverrides(), snapshot{})
		got := ours.rollout(snapshot{at: time.Now(), edges: begun(), status: c.status})
		if got.Done != c.done || (got.Failure != nil) != c.done || !strings.Contains(got.Line, c.want) {
			t.Errorf("%v: got %+v", c.status, got)
		}
	}
}

// An instance that knows half of the fleet does not end a rollout.
func TestRolloutEndsWhenEveryEdgeReportsIt(t *testing.T) {
	blue := func(edges int, connections uint64) part { return part{Edges: edges, Connections: connections} }
	for name, c := range map[string]struct {
		updates []part
		want    bool
	}{
		"all are empty":    {[]part{blue(2, 9), blue(2, 0)}, true},
		"at once":          {[]part{blue(2, 0)}, true},
		"one is not heard": {[]part{blue(2, 9), blue(1, 0)}, false},
		"nobody is heard":  {[]part{blue(2, 9), blue(0, 0), blue(0, 0), blue(0, 0), blue(0, 0)}, false},
		"for long":         {[]part{blue(2, 9), blue(0, 0), blue(0, 0), blue(0, 0), blue(0, 0), blue(0, 0)}, true},
		"for long, not in row": {
			[]part{blue(2, 9), blue(0, 0), blue(0, 0), blue(0, 0), blue(2, 3), blue(1, 0), blue(1, 0)}, false,
		},
	} {
		var tr tracker
		got := false
		for _, p := range c.updates {
			tr.measure(p, time.Now())
			got = tr.emptied(p)
		}
		if got != c.want {
			t.Errorf("%s: %v", name, got)
		}
	}
}

func TestRolloutDoesNotTakeASilentGroupForEmpty(t *testing.T) {
	const ready = fleetv1.EdgeState_EDGE_STATE_READY
	green := &fleetv1.Edge{Id: "g1", Group: "green", State: ready, Connections: 10}
	blue := func(connections uint64) *fleetv1.Edge {
		return &fleetv1.Edge{Id: "b1", Group: "blue", State: ready, Connections: connections}
	}
	silent := []*fleetv1.Gate{{Name: "membership", Reason: "b1 is silent"}}
	var tr tracker
	for _, c := range []struct {
		edges []*fleetv1.Edge
		gates []*fleetv1.Gate
		done  bool
		want  string
	}{
		{[]*fleetv1.Edge{blue(90), green}, nil, false, "90 left"},
		{[]*fleetv1.Edge{green}, silent, false, "blue may have connections left, green has 10: b1 is silent"},
		{[]*fleetv1.Edge{green}, nil, true, "may have connections left, green has 10: b1 stopped reporting with 90"},
		{[]*fleetv1.Edge{blue(0), green}, nil, true, "blue has no connections left"},
		{[]*fleetv1.Edge{green}, nil, true, "blue has no connections left"},
	} {
		overrides := &fleetv1.Overrides{Rollout: &fleetv1.Rollout{From: "blue", To: "green", Rate: 1}}
		var got rolledView
		for range confirmations {
			got = tr.update(overrides.GetRollout(), c.edges, &fleetv1.Status{Overrides: overrides, Gates: c.gates}, time.Now())
		}
		if got.emptied != c.done || !strings.Contains(got.line(), c.want) {
			t.Errorf("got %q and done %v, want %q and %v", got.line(), got.emptied, c.want, c.done)
		}
	}
}

func TestDrainDoesNotTakeASilentEdgeForEmpty(t *testing.T) {
	d := drainTracker{edge: "e1"}
	for _, connections := range []uint64{90, 30} {
		d.update([]*fleetv1.Edge{{Id: "e1", State: fleetv1.EdgeState_EDGE_STATE_DRAINING, Connections: connections}})
		for range confirmations - 1 {
			if got := d.update(nil); got.Done {
				t.Fatalf("ended early with %q", got.Line)
			}
		}
	}
	want := drainView{Edge: "e1", State: "gone", Doubt: "e1 stopped reporting with 30 connections"}
	got := d.update(nil)
	if !got.Done || got.Failure == nil || got.View != want || !strings.HasPrefix(got.Line, want.Doubt) {
		t.Errorf("got %+v", got)
	}
}

func TestLineOfACanaryKnowsThatItHasPassed(t *testing.T) {
	r := &fleetv1.Rollout{From: "blue", To: "green", Paused: true, Canary: &fleetv1.Canary{Id: 7, Clients: 20}}
	v := &fleetv1.Verdict{From: "blue", To: "green", Canary: 7, Result: fleetv1.VerdictResult_VERDICT_RESULT_PASSED}
	status := &fleetv1.Status{Overrides: &fleetv1.Overrides{Rollout: r, Verdict: v}}

	var tr tracker
	got := tr.update(r, []*fleetv1.Edge{{Id: "b1", Group: "blue", Connections: 80}}, status, time.Now()).line()
	if !strings.HasSuffix(got, "; it has passed, so continue with: skein rollout --from blue --to green --continue") {
		t.Errorf("got %q", got)
	}
}

func TestRateIsMeasured(t *testing.T) {
	var tr tracker
	at := time.Now()
	for i, c := range []struct {
		after time.Duration
		moved uint64
		rate  float64
	}{
		{0, 0, 0}, {time.Second, 50, 50}, {100 * time.Millisecond, 50, 50}, {900 * time.Millisecond, 110, 60},
		{time.Second, 110, 60}, {time.Second, 110, 0}, {time.Second, 0, 0},
	} {
		at = at.Add(c.after)
		if tr.measure(part{Moved: c.moved}, at); math.Abs(tr.rate-c.rate) > 1e-9 {
			t.Errorf("step %d: %v/s, want %v", i, tr.rate, c.rate)
		}
	}
}

func TestRates(t *testing.T) {
	for text, want := range map[string]float64{"500/s": 500, "500": 500, "0.5/s": 0.5, "1e6": 1e6} {
		if got, err := parseRate(text); err != nil || got != want {
			t.Errorf("%q: got %v, %v", text, got, err)
		}
	}
	for _, text := range []string{"", "/s", "0", "-1/s", "NaN", "inf/s", "1e7", "5/m", "5/s/s", "5 /s"} {
		if got, err := parseRate(text); err == nil || !strings.Contains(err.Error(), "is not a rate; use") {
			t.Errorf("%q: got %v, %v", text, got, err)
		}
	}
}

func FuzzRate(f *testing.F) {
	for _, text := range []string{"500/s", "500", "0.5/s", "-1", "1e309", "0x1p-2/s", "NaN"} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		if rate, err := parseRate(text); err == nil && !(rate > 0 && rate <= maxRate) {
			t.Errorf("%q is %v", text, rate)
		}
	})
}

func TestApplyAndRolloutFailWhenMovesChangeNothing(t *testing.T) {
	status := &fleetv1.Status{
		Phase:     fleetv1.Phase_PHASE_WAITING,
		Gates:     []*fleetv1.Gate{{Name: "effect", Reason: "40 moves changed nothing"}},
		Overrides: &fleetv1.Overrides{Rollout: &fleetv1.Rollout{From: "blue", To: "green", Rate: 1}},
	}
	out, api := &output.Printer{Stdout: io.Discard}, planner(t, status)
	ours, now := newWatch(status.GetOverrides(), snapshot{}), time.Now()
	for _, update := range []func(context.Context, command.Fleet) (output.Update, error){
		new(planWatch).update,
		func(context.Context, command.Fleet) (output.Update, error) {
			now = now.Add(time.Second)
			return ours.rollout(snapshot{at: now, edges: begun(), status: status}), nil
		},
	} {
		err := new(follower).follow(t.Context(), out, api, "", update)
		if err == nil || !strings.Contains(err.Error(), "changed nothing. Turn off sticky sessions") {
			t.Errorf("got %v", err)
		}
	}
}
