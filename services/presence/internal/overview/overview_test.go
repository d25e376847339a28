package overview

import (
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/skein-mesh/skein/internal/cluster"
	"github.com/skein-mesh/skein/internal/doctor"
	fleetv1 "github.com/skein-mesh/skein/proto/gen/skein/fleet/v1"
)

// world is a healthy fleet that a test changes. A tick is one second.
type world struct {
	now      time.Time
	recorder *Recorder
	members  []cluster.Member
	edges    []*fleetv1.Edge
	routers  map[string]*fleetv1.RouterActivity // by id
	reports  []doctor.Report
	status   *fleetv1.Status
	last     *fleetv1.Overview
}

func newWorld() *world {
	w := &world{now: start, recorder: New("p1", "1.4.0"), status: &fleetv1.Status{Overrides: &fleetv1.Overrides{}}}
	for _, id := range []string{"r1", "r2"} {
		w.members = append(w.members, cluster.Member{
			ID: id, Incarnation: 1, Role: cluster.RoleRouter, State: cluster.StateReady, Address: "10.0.0.1:5000", Version: "1.4.0",
		})
	}
	w.members = append(w.members, cluster.Member{ID: "p1", Incarnation: 1, Role: cluster.RolePresence, State: cluster.StateReady, Version: "1.4.0"})
	for _, id := range []string{"e1", "e2"} {
		w.edges = append(w.edges, edge(id))
	}
	return w
}

func edge(id string) *fleetv1.Edge {
	return &fleetv1.Edge{
		Id: id, Incarnation: 1, Version: "1.4.0", State: fleetv1.EdgeState_EDGE_STATE_READY, Connections: 100, Planner: "p1",
		Address: "10.0.0.2:4000", Activity: &fleetv1.Activity{DeliveryP50Ms: 3, DeliveryP99Ms: 14},
	}
}

func (w *world) tick(seconds int) *fleetv1.Overview {
	for range seconds {
		w.now = w.now.Add(time.Second)
		f := doctor.Fleet{Status: w.status, Reports: w.reports}
		attached := map[string]bool{}
		for _, e := range w.edges {
			e.UptimeMs += 1000
			f.Edges = append(f.Edges, doctor.Edge{ID: e.GetId(), Version: e.GetVersion(), Report: proto.CloneOf(e)})
			attached[e.GetId()] = true
		}
		for _, m := range w.members {
			member := doctor.Member{ID: m.ID, Address: m.Address, Version: m.Version, Ready: true, Attached: attached, Elected: "p1"}
			if m.Role == cluster.RoleRouter {
				member.Activity = w.routers[m.ID]
				f.Routers = append(f.Routers, member)
			} else {
				f.Presence = append(f.Presence, member)
			}
		}
		w.last = w.recorder.Step(Sample{At: w.now, Members: w.members, Planner: "p1", Fleet: f})
	}
	return w.last
}

// vanish removes a router as gossip does after a crash.
func (w *world) vanish(id string) {
	w.members = slices.DeleteFunc(slices.Clone(w.members), func(m cluster.Member) bool { return m.ID == id })
	w.reports = append(w.reports, doctor.Report{From: "p1", Finding: doctor.Finding{Check: "vanished-router", Subject: id, Text: "router " + id + " stopped responding"}})
}

func (w *world) texts() string {
	var all []string
	for _, e := range w.recorder.Timeline().GetEvents() {
		text := e.GetText()
		if e.GetBy() != "" {
			text += " by " + e.GetBy()
		}
		all = append(all, text)
	}
	return strings.Join(all, "; ")
}

func TestVanishedRouterIsNamedImmediately(t *testing.T) {
	w := newWorld()
	if o := w.tick(10); o.GetHeadline().GetLevel() != fleetv1.Level_LEVEL_WELL || len(o.GetProblems()) > 0 {
		t.Fatalf("a healthy fleet: %v, %v", o.GetHeadline(), o.GetProblems())
	}
	w.vanish("r2")
	o := w.tick(1)
	if h := o.GetHeadline(); h.GetTitle() != "Router r2 vanished" || !h.GetSince().AsTime().Equal(w.now) || o.GetProblems()[0].GetRunbook() != "skeinprocessdown" {
		t.Errorf("got %v, %v", h, o.GetProblems())
	}
	if r := o.GetRouters()[1]; r.GetId() != "r2" || !r.GetGone().AsTime().Equal(w.now) {
		t.Errorf("got %v", o.GetRouters())
	}
	if o := w.tick(601); len(o.GetRouters()) != 1 {
		t.Errorf("after ten minutes: %v", o.GetRouters())
	}
	if got := w.texts(); got != "Router r2 vanished" {
		t.Errorf("events: %s", got)
	}
}

func TestLateEdgeIsNamedUntilItRecovers(t *testing.T) {
	w := newWorld()
	w.tick(10)
	w.edges[1].Activity.DeliveryP99Ms = 1900
	first := w.now.Add(time.Second)
	o := w.tick(3)
	if h := o.GetHeadline(); h.GetTitle() != "Edge e2 delivers messages 1.9 s late" || !h.GetSince().AsTime().Equal(first) || h.GetDrainEdge() != "e2" {
		t.Errorf("got %v", h)
	}
	if !o.GetEdges()[1].GetLate() || o.GetEdges()[0].GetLate() {
		t.Errorf("got %v", o.GetEdges())
	}
	w.edges[1].Activity.DeliveryP99Ms = 0 // no message in this second
	if o := w.tick(1); !o.GetEdges()[1].GetLate() {
		t.Error("a second without a delivery ends the problem")
	}
	w.edges[1].Activity.DeliveryP99Ms = 14
	if o := w.tick(5); !o.GetEdges()[1].GetLate() {
		t.Error("a few fast seconds end the problem")
	}
	if o := w.tick(5); o.GetHeadline().GetLevel() != fleetv1.Level_LEVEL_WELL {
		t.Errorf("after the edge recovered: %v", o.GetHeadline())
	}
}

func TestEdgeIsNotListedOnceItIsReady(t *testing.T) {
	w := newWorld()
	w.edges[0].State = fleetv1.EdgeState_EDGE_STATE_STARTING
	if problems := w.tick(15).GetProblems(); len(problems) != 1 {
		t.Fatalf("got %v, want that the edge is not ready", problems)
	}

	w.edges[0].State = fleetv1.EdgeState_EDGE_STATE_READY
	if problems := w.tick(1).GetProblems(); len(problems) > 0 {
		t.Errorf("got %v", problems)
	}
}

func TestNoMoreClientsHaveMovedThanThereAre(t *testing.T) {
	w := newWorld()
	w.status.Current = &fleetv1.Record{Began: timestamppb.New(start), Predicted: 102, Moved: 103}
	if got := w.tick(1).GetHeadline().GetDetail(); got != "103 of 103 clients have moved." {
		t.Errorf("got %q", got)
	}
}

func TestEvents(t *testing.T) {
	w := newWorld()
	w.tick(10)
	w.edges = append(w.edges, edge("e3"))
	w.tick(1)
	w.members[0].Version, w.members[0].Incarnation = "1.5.0", 2
	w.edges[0].Incarnation = 2
	w.tick(1)
	order := func(change func(*fleetv1.Overrides)) {
		o := proto.CloneOf(w.status.GetOverrides())
		o.Seq, o.Author = o.GetSeq()+1, "mira through dashboard at 10.0.0.9:4711"
		change(o)
		w.status.Overrides = o
		w.tick(1)
	}
	earlier := timestamppb.New(start.Add(-time.Hour))
	order(func(o *fleetv1.Overrides) { o.Paused, o.PausedBy, o.PausedSince = true, o.GetAuthor(), earlier })
	if h := w.last.GetHeadline(); h.GetTitle() != "Rebalancing is paused by mira" || !proto.Equal(h.GetSince(), earlier) {
		t.Errorf("got %v", h)
	}
	order(func(o *fleetv1.Overrides) { o.Paused = false })
	order(func(o *fleetv1.Overrides) { o.Drains = []*fleetv1.Drain{{Edge: "e2", Incarnation: 1}} })
	order(func(o *fleetv1.Overrides) { o.Drains = nil })
	order(func(o *fleetv1.Overrides) { o.Rollout = &fleetv1.Rollout{From: "blue", To: "green", Rate: 5} })
	w.status.Current = &fleetv1.Record{Number: 1, Began: timestamppb.New(w.now), Reason: "e3 has 0 of 67 connections", Moved: 60}
	w.tick(1)
	w.status.Last, w.status.Current = proto.CloneOf(w.status.GetCurrent()), nil
	w.status.Last.Moved = 67 // the others moved after the last status
	w.edges = w.edges[1:]
	w.tick(1)
	want := "Edge e3 joined; Edge e1 restarted; Router r1 now runs version 1.5.0; Rebalancing was paused by mira; Rebalancing was resumed by mira; " +
		"Edge e2 drains by mira; Edge e2 accepts clients again by mira; The rollout from group blue to group green started by mira; " +
		"Rebalancing started: e3 has 0 of 67 connections; Edge e1 left; Rebalancing ended: 67 clients moved"
	if got := w.texts(); got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
	for range maxEvents {
		order(func(o *fleetv1.Overrides) { o.Paused = !o.GetPaused() })
	}
	if n := len(w.recorder.Timeline().GetEvents()); n != maxEvents {
		t.Errorf("%d events", n)
	}
}

func TestOnlyAFailedVerdictIsAProblem(t *testing.T) {
	for result, want := range map[fleetv1.VerdictResult]string{
		fleetv1.VerdictResult_VERDICT_RESULT_PASSED: "rollout",
		fleetv1.VerdictResult_VERDICT_RESULT_FAILED: "problem",
	} {
		w := newWorld()
		w.tick(10)
		w.status.Overrides = &fleetv1.Overrides{Seq: 1, Verdict: &fleetv1.Verdict{To: "green", Canary: 7, Result: result}}
		w.tick(1)

		if got := w.recorder.Timeline().GetEvents(); len(got) != 1 || got[0].GetKind() != want {
			t.Errorf("%s: got %v, want one event of the kind %s", result, got, want)
		}
	}
}

func TestTimeline(t *testing.T) {
	w := newWorld()
	for i := range 40 {
		w.edges[0].Connections = uint64(100 + i)
		w.edges[0].Opened += 5
		w.edges[0].Activity.DeliveryP99Ms = float64(10 + i)
		w.edges[0].Activity.Closed = []*fleetv1.ReasonCount{{Reason: "restart", Count: uint64(3 * i)}, {Reason: "gone", Count: uint64(i)}, {Reason: "idle", Count: uint64(i)}}
		w.edges[0].Activity.RejectedJoins = []*fleetv1.ReasonCount{{Reason: "join_refused", Count: uint64(4 * i)}}
		w.edges[0].Activity.Handlers = []*fleetv1.HandlerCalls{{Namespace: "room:*", Calls: uint64(7 * i), Failed: uint64(i), P99Ms: 38}}
		w.tick(1)
	}
	timeline := w.recorder.Timeline()
	recent, hour := timeline.GetRecent(), timeline.GetHour()
	last := func(values []float32) float32 { return values[len(values)-1] }
	if !recent.GetEnd().AsTime().Equal(w.now) || len(recent.GetOpened()) != seconds || len(hour.GetOpened()) != tens || len(recent.GetEdges()) != 2 {
		t.Errorf("got %v", timeline)
	}
	if last(recent.GetEdges()[0].GetConnections()) != 139 || last(recent.GetOpened()) != 5 || !math.IsNaN(float64(recent.GetOpened()[0])) {
		t.Errorf("got %v", recent)
	}
	for i, want := range []struct {
		reason string
		rate   float32
	}{{"moved", 3}, {"network", 2}} {
		if c := recent.GetClosed()[i]; c.GetReason() != want.reason || last(c.GetRates()) != want.rate || last(hour.GetClosed()[i].GetRates()) != want.rate {
			t.Errorf("got %v, want %v", c, want)
		}
	}
	if r := recent.GetRejectedJoins()[0]; r.GetReason() != "handler" || last(r.GetRates()) != 4 {
		t.Errorf("got %v", r)
	}
	if h := w.last.GetHandlers(); len(h) != 1 || h[0].GetCalls() != 7 || h[0].GetFailed() != 39 || h[0].GetP99Ms() != 38 {
		t.Errorf("got %v", h)
	}
	// The last complete ten seconds end one second before the end of this test.
	if e := hour.GetEdges()[0]; last(e.GetConnections()) != 138 || last(e.GetDeliveryP99Ms()) != 48 || hour.GetEnd().AsTime().Unix() != w.now.Unix()-1 {
		t.Errorf("got %v until %s", e, hour.GetEnd().AsTime())
	}
}

func TestRestartKeepsTheHour(t *testing.T) {
	before := newWorld()
	before.tick(1800)
	before.vanish("r2")
	before.tick(5)
	since := before.last.GetHeadline().GetSince()

	after := newWorld()
	after.now = before.now.Add(10 * time.Second)
	after.vanish("r2")
	after.tick(2)
	after.recorder.Restore(before.last, before.recorder.Timeline())
	if h := after.tick(1).GetHeadline(); !proto.Equal(h.GetSince(), since) {
		t.Errorf("got %v, want since %v", h, since)
	}
	known := func(values []float32) (n int) {
		for _, v := range values {
			if !math.IsNaN(float64(v)) {
				n++
			}
		}
		return n
	}
	timeline := after.recorder.Timeline()
	// Ten seconds without an instance are a gap.
	if n := known(timeline.GetHour().GetEdges()[0].GetConnections()); n < 179 || n > 181 {
		t.Errorf("%d values in the hour", n)
	}
	if n := known(timeline.GetRecent().GetEdges()[0].GetDeliveryP99Ms()); n != seconds-10 {
		t.Errorf("%d recent values", n)
	}
	if got := after.texts(); got != "Router r2 vanished" {
		t.Errorf("events: %s", got)
	}
}

// Clients that connect and disconnect cost no memory.
func TestMemoryDependsOnProcessesOnly(t *testing.T) {
	w := newWorld()
	w.tick(20)
	lines := len(w.recorder.history.lines)
	for range 100 {
		w.edges[0].Connections += 10_000
		w.edges[0].Opened += 10_000
		w.tick(1)
	}
	if got := len(w.recorder.history.lines); got != lines {
		t.Errorf("%d lines, before %d", got, lines)
	}
	w.edges = w.edges[:1]
	w.tick(tens*ratio + 2)
	if got := len(w.recorder.history.lines); got != lines-3 {
		t.Errorf("%d lines an hour after an edge left, before %d", got, lines)
	}
}
