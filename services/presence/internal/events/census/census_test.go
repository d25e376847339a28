package census

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/skein-mesh/skein/internal/occupancy"
	"github.com/skein-mesh/skein/pkg/ring"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
)

// world is a census with edges, a router and a backend.
type world struct {
	*Census

	t       *testing.T
	now     time.Time
	listed  []string
	rejects func(Event) bool
}

type fakeEdge struct{ stored map[string]occupancy.Last }

func (e *fakeEdge) Store(m *meshv1.Occupancy) {
	if _, e.stored[m.GetName()] = occupancy.Decode(m); m.GetLast() == nil {
		delete(e.stored, m.GetName())
	}
}

func newWorld(t *testing.T, limits Limits) *world {
	self := ring.Member{ID: "p1", Incarnation: 1}
	w := &world{Census: New(self, limits), t: t, now: time.Unix(1e9, 0)}
	w.Adopt(ring.New(self))
	return w
}

// attach attaches an edge whose stored events are about users that it has.
func (w *world) attach(id string, stored map[string]occupancy.Last) *fakeEdge {
	e := &fakeEdge{stored}
	w.listed = append(w.listed, id)
	w.Attach(&meshv1.TrackHello{Edge: id, Incarnation: 1, EventsGraceMs: new(int64(2000))}, e)
	for name := range stored {
		w.report(e, true, name)
	}
	w.Step(e, &meshv1.TrackStep{Step: &meshv1.TrackStep_Announced{Announced: w.fleet.view.Hash()}}, w.now)
	return e
}

func (w *world) edge(id string) *fakeEdge { return w.attach(id, map[string]occupancy.Last{}) }

func (w *world) report(e *fakeEdge, present bool, names ...string) {
	var all meshv1.Occupancies
	for _, name := range names {
		m := occupancy.Encode(occupancy.Key{Name: name}, e.stored[name])
		m.Present = present
		all.Items = append(all.Items, m)
	}
	w.Step(e, &meshv1.TrackStep{Step: &meshv1.TrackStep_Occupancies{Occupancies: &all}}, w.now)
}

// expect lets seconds pass, with one round of requests in each, and compares the events, sorted by name.
func (w *world) expect(seconds int, want string) {
	w.t.Helper()
	var got []string
	for range seconds {
		w.now = w.now.Add(time.Second)
		w.Listed(w.listed, w.now)
		w.Tick(w.now)
		for _, r := range w.Next(w.now) {
			ok := w.rejects == nil || !slices.ContainsFunc(r.Events, w.rejects)
			w.Sent(r, Result{Acknowledged: ok}, w.now)
			for i := 0; ok && i < len(r.Events); i++ {
				got = append(got, map[bool]string{true: "+", false: "-"}[r.Events[i].Present]+r.Events[i].Key.Name)
			}
		}
	}
	slices.SortStableFunc(got, func(a, b string) int { return strings.Compare(a[1:], b[1:]) })
	if strings.Join(got, " ") != want {
		w.t.Errorf("got %q, want %q", got, want)
	}
}

func TestShortVisitHasBothEventsAndIsForgotten(t *testing.T) {
	w := newWorld(t, DefaultLimits())
	edges := []*fakeEdge{w.edge("e1"), w.edge("e2")}
	for _, e := range edges {
		w.report(e, true, "a", "b")
		w.report(e, false, "a")
	}
	w.expect(2, "+a -a +b")
	for _, e := range edges {
		w.report(e, false, "b")
	}
	w.expect(3610, "-b")
	if len(w.keys)+len(w.changed)+len(edges[0].stored)+len(edges[1].stored) > 0 {
		t.Errorf("kept %v, and at the edges %v and %v", w.keys, edges[0], edges[1])
	}
}

func TestFullQueueKeepsTheStateRight(t *testing.T) {
	w := newWorld(t, Limits{Keys: 4, Queued: 2, Ended: 1})
	e := w.edge("e1")
	w.rejects = func(Event) bool { return true }
	w.report(e, true, "a", "b")
	w.expect(1, "")
	w.report(e, false, "a", "b")
	w.report(e, true, "c")
	for i := range 100 {
		w.report(e, true, fmt.Sprint(i), "above the limit")
		w.report(e, false, fmt.Sprint(i))
		w.expect(1, "")
	}
	if got := w.Stats(); got != (Stats{Queued: 2, Failed: 2, QueueFull: 100, KeysFull: 100}) {
		t.Errorf("got %+v", got)
	}
	w.rejects = nil
	w.expect(9, "+a -a +b -b +c")
	if len(w.keys) != 2 {
		t.Errorf("%d keys, want one that is online and one that has ended", len(w.keys))
	}
}

func TestRejectedEventBlocksOnlyItsKey(t *testing.T) {
	w := newWorld(t, DefaultLimits())
	e := w.edge("e1")
	w.rejects = func(e Event) bool { return e.Key.Name == "b" && e.Present }
	w.report(e, true, "a", "b", "c", "d")
	w.report(e, false, "a", "b")
	w.expect(20, "+a -a +c +d")
	w.rejects = nil
	w.expect(6, "+b -b") // the longest pause, and one more request
}

func TestUsersOfAnEdgeThatReturnsAreOnlineAgain(t *testing.T) {
	w := newWorld(t, DefaultLimits())
	e := w.edge("e1")
	w.report(e, true, "a")
	w.expect(1, "+a")
	w.Detach(e, w.now)
	w.expect(60, "") // the router still has it
	w.listed = nil
	w.expect(1, "")
	w.expect(600, "-a")
	w.attach("e1", e.stored)
	w.expect(1, "+a")
}

func TestNewOwnerContinuesWithStoredEvents(t *testing.T) {
	w := newWorld(t, DefaultLimits())
	w.listed = []string{"e2"}
	w.report(w.edge("e1"), true, "a")
	w.expect(3, "")
	ahead := w.now.Add(time.Hour).UnixMilli() // the clock of the previous owner
	e := w.attach("e2", map[string]occupancy.Last{"a": {Time: 1, Present: true, Delivered: true}, "b": {Time: ahead}})
	w.expect(3, "-b +b")
	if got := e.stored["b"]; got != (occupancy.Last{Time: ahead + 1, Present: true, Delivered: true}) {
		t.Errorf("the edge stores %+v", got)
	}
}
