package store_test

import (
	"errors"
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/skein-mesh/skein/internal/pump"
	"github.com/skein-mesh/skein/internal/stepwise"
	"github.com/skein-mesh/skein/internal/testkit"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
	presencev1 "github.com/skein-mesh/skein/proto/gen/skein/presence/v1"
	"github.com/skein-mesh/skein/services/presence/store"
)

// largeEvents are the events whose work grows with the users of an instance. Each has a number of users that fills a
// step, and the planned one.
var largeEvents = []struct {
	name          string
	size, planned int
	run           testkit.Event
}{
	{"takeover", 20_000, 1_000_000, takeOverRooms},
	{"edge crashes", 20_000, 1_000_000, crashEdge},
	{"edge reconnects", 20_000, 1_000_000, reconnectEdge},
	{"edge returns with another view", 20_000, 1_000_000, returnWithAnotherView},
	{"moved clients stay away", 20_000, 1_000_000, expireMoving},
	{"site falls silent", 20_000, 1_000_000, loseSite},
	{"edge of one topic crashes", 20_000, 1_000_000, crashEdgeOfOneTopic},
	{"one topic moves", 20_000, 1_000_000, releaseOneTopic},
	{"first page of one topic", 30_000, 1_000_000, listOneTopic},
}

func TestStepsDoNotGrowWithTheUsers(t *testing.T) {
	for _, e := range largeEvents {
		t.Run(e.name, func(t *testing.T) { testkit.CheckSteps(t, e.size, e.run) })
	}
}

func BenchmarkSteps(b *testing.B) {
	for _, e := range largeEvents {
		b.Run(e.name, func(b *testing.B) { testkit.BenchmarkSteps(b, e.planned, e.run) })
	}

	// A state is one snapshot, so this step does grow.
	b.Run("backend watches one topic", func(b *testing.B) { testkit.BenchmarkSteps(b, 1_000_000, watchOneTopic) })
}

// instance is a store whose clock advances with its work.
type instance struct {
	*store.Store

	tb          testing.TB
	meter       *testkit.Meter
	now, ticked time.Time
	edges       []*reporter
	late        int // presences that edges have received outside of a state
	gone        int // removals that they have received
}

// reporter is an edge with the report of all its presences.
type reporter struct {
	instance *instance
	id       string
	at       *store.Edge
	changes  []*meshv1.TrackChange
	users    int
}

// Send implements [store.Port].
func (e *reporter) Send(u *meshv1.TrackUpdate) {
	e.instance.gone += len(u.GetGone())
	if !u.GetReset_() {
		e.instance.late += len(u.GetPut())
	}
}

// newInstance spreads users over edges at random, and puts them into rooms of one size.
func newInstance(tb testing.TB, m *testkit.Meter, users, edges, roomSize int) *instance {
	tb.Helper()
	now := time.Unix(1e9, 0)
	in := &instance{Store: store.New(store.DefaultLimits(), now), tb: tb, meter: m, now: now, ticked: now}
	for i := range edges {
		in.edges = append(in.edges, &reporter{instance: in, id: "e" + strconv.Itoa(i)})
	}

	random := rand.New(rand.NewPCG(1, 2))
	for user := range users {
		in.edges[random.IntN(edges)].add("room:"+strconv.Itoa(user/roomSize), strconv.Itoa(user))
	}
	for _, e := range in.edges {
		random.Shuffle(len(e.changes), func(i, j int) { e.changes[i], e.changes[j] = e.changes[j], e.changes[i] })
	}
	return in
}

func (e *reporter) add(topic, user string) {
	last := len(e.changes) - 1
	if last < 0 || e.changes[last].GetTopic() != topic || len(e.changes[last].GetPut()) == 20 {
		e.changes = append(e.changes, &meshv1.TrackChange{Topic: topic, Watch: 1, MaxListed: 1000})
		last++
	}

	c := e.changes[last]
	c.Put = append(c.Put, &presencev1.Presence{Key: user, Ref: user, Meta: "{}"})
	e.users++
}

// step also counts the presences that come or go.
func (in *instance) step(do func()) {
	if !in.Awake(in.now) {
		in.tb.Fatal("the instance takes its own work for a pause")
	}

	in.now = in.now.Add(in.meter.Step(func() {
		before := in.Stats().Presences
		do()
		after := in.Stats().Presences
		in.meter.Count(max(after-before, before-after))
	}))
}

func (in *instance) tickIfDue() {
	if in.now.Sub(in.ticked) >= store.TickInterval {
		in.ticked = in.now
		in.step(func() { in.Tick(in.now) })
	}
}

// finish ticks until the store has nothing left to do.
func (in *instance) finish() {
	for end := in.now.Add(time.Minute); in.Waits(); in.step(func() { in.Tick(in.now) }) {
		if in.now.After(end) {
			in.tb.Fatalf("still busy after a minute: %+v", in.Stats())
		}

		pause := store.TickInterval
		if in.Behind() {
			pause = stepwise.Pause
		}
		in.now = in.now.Add(pause)
	}
}

func (in *instance) attach(e *reporter) {
	in.step(func() { e.at, _, _ = in.Attach(&meshv1.TrackHello{Edge: e.id, Incarnation: 1}, e, in.now) })
}

func (in *instance) apply(e *reporter, batch []*meshv1.TrackChange) {
	in.step(func() {
		for _, c := range batch {
			in.Change(e.at, c, in.now)
		}
	})
	in.tickIfDue()
}

// report lets edges attach, and send their reports side by side. Each batch takes some time to arrive.
func (in *instance) report(delay time.Duration, edges ...*reporter) {
	for _, e := range edges {
		in.attach(e)
	}

	for sent := 0; len(edges) > 0; sent += pump.MaxBatchItems {
		edges = slices.DeleteFunc(slices.Clone(edges), func(e *reporter) bool {
			end := min(sent+pump.MaxBatchItems, len(e.changes))
			in.now = in.now.Add(delay)
			in.apply(e, e.changes[sent:end])
			if end == len(e.changes) {
				in.step(func() { in.Announced(e.at, 1, in.now) })
			}
			return end == len(e.changes)
		})
	}
}

// settled returns an instance that has all reports. It has 100,000 users on each edge, and at least two edges.
func settled(tb testing.TB, m *testkit.Meter, users, roomSize int) *instance {
	tb.Helper()
	in := newInstance(tb, m, users, max(users/100_000, 2), roomSize)
	in.report(0, in.edges...)
	in.finish()
	m.Start()
	return in
}

func (in *instance) want(what string, got, want int) {
	in.tb.Helper()
	if got != want {
		in.tb.Errorf("%s: got %d, want %d", what, got, want)
	}
}

// Nobody joins, so a presence outside of a state was missing from it, and clients have seen that user leave.
func takeOverRooms(tb testing.TB, m *testkit.Meter, size int) {
	tb.Helper()
	in := newInstance(tb, m, size, 100, 20)
	m.Start()
	in.report(10*time.Millisecond, in.edges...)
	in.finish()
	in.want("presences", in.Stats().Presences, size)
	in.want("presences that a state lacked", in.late, 0)
}

func (in *instance) crash(e *reporter) {
	before := in.Stats().Presences
	in.step(func() { in.Detach(e.at, e, in.now) })
	in.finish()
	in.want("presences", in.Stats().Presences, before-e.users)
}

func crashEdge(tb testing.TB, m *testkit.Meter, size int) {
	tb.Helper()
	in := settled(tb, m, size, 20)
	in.crash(in.edges[0])
}

func crashEdgeOfOneTopic(tb testing.TB, m *testkit.Meter, size int) {
	tb.Helper()
	in := settled(tb, m, size, size)
	in.crash(in.edges[0])
}

func reconnectEdge(tb testing.TB, m *testkit.Meter, size int) {
	tb.Helper()
	in := settled(tb, m, size, 20)
	e := in.edges[0]
	in.step(func() { in.Detach(e.at, e, in.now) })
	in.report(0, e)
	in.finish()
	in.want("presences", in.Stats().Presences, size)
	in.want("removals", in.gone, 0)
}

func returnWithAnotherView(tb testing.TB, m *testkit.Meter, size int) {
	tb.Helper()
	in := settled(tb, m, size, 20)
	for _, e := range in.edges {
		in.attach(e)
		in.step(func() { in.Announced(e.at, 2, in.now) })
	}

	in.finish()
	in.want("topics", in.Stats().Topics, 0)
	in.want("removals", in.gone, 0)
}

func expireMoving(tb testing.TB, m *testkit.Meter, size int) {
	tb.Helper()
	in := settled(tb, m, size, 20)
	e, moved := in.edges[0], in.now
	for _, c := range e.changes { // all at the same moment
		move := &meshv1.TrackChange{Topic: c.GetTopic()}
		for _, p := range c.GetPut() {
			move.Moving = append(move.Moving, p.GetRef())
		}
		in.Change(e.at, move, moved)
	}

	in.finish()
	in.want("presences", in.Stats().Presences, size-e.users)
}

// nowhere implements [store.Sites].
type nowhere struct{}

func (nowhere) Send(*meshv1.SitePresences) {}
func (nowhere) Open(string)                {}
func (nowhere) Close(string)               {}

func loseSite(tb testing.TB, m *testkit.Meter, size int) {
	tb.Helper()
	in := newInstance(tb, m, size, 2, 20)
	in.Connect(nowhere{})
	here, there := in.edges[0], in.edges[1]
	in.report(0, here)
	in.finish()
	for _, c := range there.changes {
		in.FromSite("far", "writer", &meshv1.SitePresences{Topic: c.GetTopic(), Put: c.GetPut()}, in.now)
	}

	m.Start()
	in.step(func() { in.RemoveWriter("writer", in.now) })
	in.finish()
	in.want("presences", in.Stats().Presences, here.users)
}

func releaseOneTopic(tb testing.TB, m *testkit.Meter, size int) {
	tb.Helper()
	in := settled(tb, m, size, size)
	for _, e := range in.edges {
		in.step(func() { in.Announcing(e.at, in.now) })
		in.apply(e, []*meshv1.TrackChange{{Topic: "room:0", Release: true}})
		in.step(func() { in.Announced(e.at, 2, in.now) })
	}

	in.finish()
	in.want("topics", in.Stats().Topics, 0)
	in.want("presences", in.Stats().Presences, 0)
}

func listOneTopic(tb testing.TB, m *testkit.Meter, size int) {
	tb.Helper()
	in := settled(tb, m, size, size)
	in.step(func() {
		page, _, _ := in.List("room:0", "", 10, in.now)
		in.want("presences", len(page), 10)
	})
}

// joins is a [store.Sink] that counts them.
type joins int

func (j *joins) Send(r *presencev1.WatchResponse) { *j += joins(len(r.GetJoins())) }

func watchOneTopic(tb testing.TB, m *testkit.Meter, size int) {
	tb.Helper()
	in := settled(tb, m, size, size)
	var received joins
	in.step(func() { in.Subscribe("room:0", &received, in.now) })
	in.want("presences", int(received), size)
}

// restarted returns a new store, to which a has reported everything, and b nothing yet.
func restarted(t *testing.T) (w *world, a, b *edge) {
	t.Helper()
	w, _ = newWorld(t, 0)
	a = w.attach("a", 1)
	a.announced(7)
	return w, a, w.attach("b", 1)
}

// reportsSlowly sends a part of a report that takes longer than all timeouts.
func (e *edge) reportsSlowly() {
	for i := range 20 {
		e.reports(&meshv1.TrackChange{Topic: "other:" + strconv.Itoa(i), Watch: 1})
		e.world.pass(store.SyncTimeout / 2)
	}
}

func (w *world) wantOnlineError(want error) {
	w.t.Helper()
	if _, err := w.Online([]string{"bob"}, w.now); !errors.Is(err, want) {
		w.t.Errorf("Online returns %v, want %v", err, want)
	}
}

func TestSlowReportInATakeoverKeepsListsAndQueriesWaiting(t *testing.T) {
	for name, begin := range map[string]func(*testing.T) (*world, *edge, *edge){
		"restart": restarted,
		"new view": func(t *testing.T) (*world, *edge, *edge) {
			t.Helper()
			w, e := newWorld(t, 2)
			w.Announcing(e[1].at, w.now)
			return w, e[0], e[1]
		},
		"two edges return": func(t *testing.T) (*world, *edge, *edge) {
			t.Helper()
			w, _ := newWorld(t, 1)
			b, c := w.attach("b", 1), w.attach("c", 1)
			b.announced(7)
			return w, b, c
		},
	} {
		t.Run(name, func(t *testing.T) {
			w, quick, slow := begin(t)
			quick.reports(watch(1, "a1:ann"))
			slow.reportsSlowly()
			quick.receives()
			w.wantOnlineError(store.ErrNotSynced)

			slow.reports(watch(1, "b1:bob"))
			slow.announced(7)
			quick.receives("state +b1:bob")
		})
	}
}

func TestSlowReportWithoutATakeoverDelaysNothing(t *testing.T) {
	w, e := newWorld(t, 2)
	e[1].detach()
	a, b := e[0], w.attach("b", 1)
	a.reports(watch(1, "a1:ann"))
	b.reportsSlowly()

	a.receives("state")
	w.wantOnlineError(nil)
}

func TestJoinsAndLeavesDoNotProlongATakeover(t *testing.T) {
	w, a, b := restarted(t)
	a.reports(watch(1))
	b.reports(watch(1))
	for range 3 {
		b.reports(put("b1:bob"))
		b.reports(&meshv1.TrackChange{Gone: []string{"b1"}})
		w.pass(store.SyncTimeout / 3)
	}

	a.receives("state")
	w.wantOnlineError(nil)
}

func TestReleaseInATakeoverWaitsForTheOtherEdges(t *testing.T) {
	w, a, b := restarted(t)
	c := w.attach("c", 1)
	a.reports(watch(1, "a1:ann"))
	b.reports(watch(1, "b1:bob"))
	c.reportsSlowly()

	w.Announcing(a.at, w.now)
	a.reports(&meshv1.TrackChange{Release: true})
	a.announced(8)
	c.reports(watch(1, "c1:cid")) // still under the first view
	b.announced(7)
	c.announced(7)
	w.pass(store.ReleaseTime - store.TickInterval)
	if _, _, err := w.Count("room", w.now); !errors.Is(err, store.ErrNotSynced) {
		t.Errorf("Count returns %v, want ErrNotSynced", err)
	}

	b.receives()
	w.pass(store.TickInterval)
	b.receives("state +c1:cid")
}

func TestEdgeThatReturnsDuringItsRemovalKeepsItsUsers(t *testing.T) {
	const users = 60_000
	in := settled(t, &testkit.Meter{}, users, 20)
	e := in.edges[0]
	in.step(func() { in.Detach(e.at, e, in.now) })
	in.now = in.now.Add(store.ReturnTime)
	in.tickIfDue()
	if !in.Behind() {
		t.Fatal("the removal took only one step")
	}

	in.report(0, e)
	in.finish()
	in.want("presences", in.Stats().Presences, users)
	in.want("refused presences", int(in.Stats().Refused[store.RefusedMalformed]), 0)
}

func TestEdgeThatNeverCompletesItsReportDelaysNoTopicForever(t *testing.T) {
	w, a, b := restarted(t)
	a.reports(watch(1))
	for range 3 {
		b.reports(watch(1, "b1:bob"))
		w.pass(store.SyncTimeout / 2)
		b.detach()
		b = w.attach("b", 1)
	}
	a.receives("state +b1:bob")
}

func TestTopicThatReturnsDuringItsReleaseHasOnlyTheNewReport(t *testing.T) {
	const users = 20_000
	in := settled(t, &testkit.Meter{}, users, users)
	e := in.edges[0]
	in.step(func() {
		in.Change(e.at, &meshv1.TrackChange{Topic: "room:0", Release: true}, in.now)
		in.Change(e.at, e.changes[0], in.now)
	})

	in.finish()
	in.want("presences", in.Stats().Presences, users-e.users+len(e.changes[0].GetPut()))
}
