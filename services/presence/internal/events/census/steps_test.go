package census

import (
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/skein-mesh/skein/internal/stepwise"
	"github.com/skein-mesh/skein/internal/testkit"
	"github.com/skein-mesh/skein/pkg/ring"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
)

var largeEvents = []struct {
	name string
	run  testkit.Event
}{
	{"takeover", takeOverUsers},
	{"instance added", addInstance},
	{"edge crashes", crashEdge},
}

func TestStepsDoNotGrowWithTheUsers(t *testing.T) {
	for _, e := range largeEvents {
		t.Run(e.name, func(t *testing.T) { testkit.CheckSteps(t, 20_000, e.run) })
	}
}

func BenchmarkSteps(b *testing.B) {
	for _, e := range largeEvents {
		b.Run(e.name, func(b *testing.B) { testkit.BenchmarkSteps(b, 1_000_000, e.run) })
	}
}

// instance is a census whose clock advances with its work. Its backend acknowledges every event.
type instance struct {
	*Census

	meter   *testkit.Meter
	now     time.Time
	edges   []*reporter
	listed  []string
	offline int
}

// reporter is an edge that stores nothing.
type reporter struct{ users []*meshv1.Occupancy }

func (*reporter) Store(*meshv1.Occupancy) {}

// newInstance returns a census with 100,000 users on each edge, and at least two edges.
func newInstance(m *testkit.Meter, users int) *instance {
	self := ring.Member{ID: "p1", Incarnation: 1}
	in := &instance{Census: New(self, DefaultLimits()), meter: m, now: time.Unix(1e9, 0)}
	in.Adopt(ring.New(self))

	for i := range max(users/100_000, 2) {
		e, id := &reporter{}, strconv.Itoa(i)
		in.Attach(&meshv1.TrackHello{Edge: id, Incarnation: 1, EventsGraceMs: new(int64(2000))}, e)
		in.edges = append(in.edges, e)
		in.listed = append(in.listed, id)
	}
	for user := range users {
		e := in.edges[user%len(in.edges)]
		e.users = append(e.users, &meshv1.Occupancy{Name: strconv.Itoa(user), Present: true})
	}
	return in
}

// step also counts the keys that enter or leave the sets.
func (in *instance) step(do func()) {
	in.now = in.now.Add(in.meter.Step(func() {
		keys, changed := len(in.keys), len(in.changed)
		do()
		in.meter.Count(max(keys-len(in.keys), changed-len(in.changed), len(in.changed)-changed))
	}))
}

// report lets each edge report the users that this instance owns.
func (in *instance) report() {
	for _, e := range in.edges {
		send := func(step *meshv1.TrackStep) { in.step(func() { in.Step(e, step, in.now) }) }
		elsewhere := func(m *meshv1.Occupancy) bool { return in.fleet.view.Owner(m.GetName()) != "p1" }

		send(&meshv1.TrackStep{Step: &meshv1.TrackStep_Announcing{Announcing: true}})
		for part := range slices.Chunk(slices.DeleteFunc(slices.Clone(e.users), elsewhere), 200) {
			send(&meshv1.TrackStep{Step: &meshv1.TrackStep_Occupancies{Occupancies: &meshv1.Occupancies{Items: part}}})
		}
		send(&meshv1.TrackStep{Step: &meshv1.TrackStep_Announced{Announced: in.fleet.view.Hash()}})
	}
}

// finish ticks until the backend has all events.
func (in *instance) finish(tb testing.TB) {
	tb.Helper()
	end := in.now.Add(5 * time.Minute)
	for first := true; first || in.Behind() || len(in.changed)+len(in.fleet.detached) > 0; first = false {
		if in.now.After(end) {
			tb.Fatalf("still busy with %d keys", len(in.changed))
		}

		pause := 200 * time.Millisecond
		if in.Behind() {
			pause = stepwise.Pause
		}
		in.now = in.now.Add(pause)
		in.Listed(in.listed, in.now)
		in.step(func() { in.Tick(in.now) })
		in.deliver()
	}
}

func (in *instance) deliver() {
	for requests := in.Next(in.now); len(requests) > 0; requests = in.Next(in.now) {
		for _, r := range requests {
			online := func(e Event) bool { return e.Present }
			in.offline += len(slices.DeleteFunc(slices.Clone(r.Events), online))
			in.Sent(r, Result{Acknowledged: true}, in.now)
		}
	}
}

func takeOverUsers(tb testing.TB, m *testkit.Meter, size int) {
	tb.Helper()
	in := newInstance(m, size)
	m.Start()
	in.report()
	in.finish(tb)

	if got := int(in.Stats().Delivered); got != size || in.offline != 0 {
		tb.Errorf("got %d events, of which %d are offline; want %d and 0", got, in.offline, size)
	}
}

func addInstance(tb testing.TB, m *testkit.Meter, size int) {
	tb.Helper()
	in := newInstance(m, size)
	in.report()
	in.finish(tb)

	m.Start()
	in.step(func() { in.Adopt(ring.New(in.fleet.self, ring.Member{ID: "p2", Incarnation: 1})) })
	in.report()
	in.finish(tb)

	for key := range in.keys {
		if !in.fleet.owns(key) {
			tb.Fatalf("user %s of the other instance is left", key.Name)
		}
	}
	if in.offline != 0 || len(in.keys) < size/3 {
		tb.Errorf("%d users went offline, and %d of %d are left", in.offline, len(in.keys), size)
	}
}

func crashEdge(tb testing.TB, m *testkit.Meter, size int) {
	tb.Helper()
	in := newInstance(m, size)
	in.report()
	in.finish(tb)

	m.Start()
	in.listed = in.listed[1:]
	in.step(func() { in.Detach(in.edges[0], in.now) })
	in.finish(tb)

	if want := len(in.edges[0].users); in.offline != want {
		tb.Errorf("%d users went offline, want %d", in.offline, want)
	}
}
