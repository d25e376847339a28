package store_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
	presencev1 "github.com/skein-mesh/skein/proto/gen/skein/presence/v1"
	"github.com/skein-mesh/skein/services/presence/store"
)

// world is a store with a manual clock.
type world struct {
	*store.Store
	t   *testing.T
	now time.Time
}

// edge records the updates that it receives.
type edge struct {
	world    *world
	at       *store.Edge
	received []*meshv1.TrackUpdate
}

// Send implements [store.Port].
func (e *edge) Send(u *meshv1.TrackUpdate) { e.received = append(e.received, u) }

// newWorld returns a store with attached edges a, b, and so on. They have reported
// everything.
func newWorld(t *testing.T, edges int) (*world, []*edge) {
	t.Helper()
	return limited(t, edges, store.DefaultLimits())
}

func limited(t *testing.T, edges int, limits store.Limits) (*world, []*edge) {
	t.Helper()
	now := time.Unix(1_700_000_000, 0)
	w := &world{store.New(limits, now), t, now}
	all := make([]*edge, edges)
	for i := range all {
		all[i] = w.attach(string(rune('a'+i)), 1)
		all[i].announced(7)
	}
	w.pass(store.SyncTimeout)
	return w, all
}

func (w *world) attach(id string, incarnation uint64) *edge {
	w.t.Helper()
	e := &edge{world: w}
	at, _, err := w.Attach(&meshv1.TrackHello{Edge: id, Incarnation: incarnation}, e, w.now)
	if err != nil {
		w.t.Fatal(err)
	}
	e.at = at
	return e
}

func (w *world) pass(d time.Duration) {
	for end := w.now.Add(d); w.now.Before(end); {
		w.now = w.now.Add(store.TickInterval)
		w.Awake(w.now)
		w.Tick(w.now)
	}
}

func (e *edge) announced(view uint64) { e.world.Announced(e.at, view, e.world.now) }

func (e *edge) reports(c *meshv1.TrackChange) {
	if c.GetTopic() == "" {
		c.Topic = "room"
	}
	if c.GetWatch() != 0 && c.GetMaxListed() == 0 {
		c.MaxListed = 1000
	}
	e.world.Change(e.at, c, e.world.now)
}

func (e *edge) detach() { e.world.Detach(e.at, e, e.world.now) }

// receives checks the updates since the last call.
func (e *edge) receives(want ...string) {
	e.world.t.Helper()
	var got []string
	for _, u := range e.received {
		got = append(got, text(u))
	}
	e.received = nil
	if !slices.Equal(got, want) {
		e.world.t.Errorf("edge %s received %q, want %q", e.at.ID(), got, want)
	}
}

// text returns an update in short form: state, +ref:key(prev), -ref, #number.
func text(u *meshv1.TrackUpdate) string {
	var words []string
	if u.GetReset_() {
		words = append(words, "state")
	}
	if u.GetReset_() != u.GetComplete() {
		words = append(words, "part")
	}
	for _, p := range u.GetPut() {
		word := "+" + p.GetRef() + ":" + p.GetKey()
		if p.GetRefPrev() != "" {
			word += "(" + p.GetRefPrev() + ")"
		}
		words = append(words, word)
	}
	for _, ref := range u.GetGone() {
		words = append(words, "-"+ref)
	}
	if u.GetCountsOnly() {
		words = append(words, fmt.Sprintf("#%d", u.GetOthers()))
	}
	return strings.Join(words, " ")
}

func put(people ...string) *meshv1.TrackChange {
	c := &meshv1.TrackChange{}
	for _, p := range people {
		ref, key, _ := strings.Cut(p, ":")
		c.Put = append(c.Put, &presencev1.Presence{Key: key, Ref: ref, Meta: "{}"})
	}
	return c
}

func watch(number uint64, people ...string) *meshv1.TrackChange {
	c := put(people...)
	c.Watch = number
	return c
}

func TestOtherEdgesReceiveChanges(t *testing.T) {
	_, e := newWorld(t, 2)
	a, b := e[0], e[1]
	a.reports(watch(1, "a1:ann"))
	a.receives("state")
	b.reports(watch(1, "b1:bob"))
	b.receives("state +a1:ann")
	a.receives("+b1:bob")
	b.reports(&meshv1.TrackChange{Gone: []string{"b1"}, Put: put("b2:bob").GetPut()})
	a.receives("+b2:bob -b1")
	b.reports(&meshv1.TrackChange{Gone: []string{"b2"}, Unwatch: true})
	a.receives("-b2")
	a.reports(&meshv1.TrackChange{Gone: []string{"a1"}})
	a.receives()
	b.receives()
}

func TestOnlyTheOwnEdgeRemovesPresences(t *testing.T) {
	w, e := newWorld(t, 2)
	a, b := e[0], e[1]
	a.reports(watch(1, "a1:ann"))
	b.reports(&meshv1.TrackChange{Watch: 1, Gone: []string{"a1"}, Moving: []string{"a1"}, Put: put("a1:eve").GetPut()})
	a.receives("state")
	b.receives("state +a1:ann")
	if s := w.Stats(); s.Presences != 1 || s.Refused[store.RefusedMalformed] != 1 {
		t.Errorf("%+v", s)
	}
}

func TestDeadEdge(t *testing.T) {
	w, e := newWorld(t, 2)
	a, b := e[0], e[1]
	a.reports(watch(1))
	b.reports(watch(1, "b1:bob", "b2:bea"))
	a.received = nil
	b.detach()
	w.pass(store.ReturnTime - store.TickInterval)
	a.receives()
	w.pass(store.TickInterval)
	if len(a.received) != 1 || len(a.received[0].GetGone()) != 2 {
		t.Errorf("received %v", a.received)
	}
	if s := w.Stats(); s.Presences != 0 || s.Edges != 1 {
		t.Errorf("%+v", s)
	}
}

func TestEdgeReconnectsInTime(t *testing.T) {
	w, e := newWorld(t, 2)
	a, b := e[0], e[1]
	a.reports(watch(1))
	b.reports(watch(1, "b1:bob", "b2:bea"))
	a.received = nil
	b.detach()
	w.pass(time.Second)
	again := w.attach("b", 1)
	again.reports(watch(2, "b1:bob", "b3:ben"))
	a.receives("+b3:ben")
	again.announced(7)
	a.receives("-b2")
	again.receives("state")
	w.pass(10 * time.Second)
	a.receives()
	if w.Current(b.at, b) || !w.Current(again.at, again) {
		t.Error("the wrong stream is current")
	}
	b.detach() // arrives late
	w.pass(10 * time.Second)
	a.receives()
}

func TestLaterIncarnationReplacesEarlierOne(t *testing.T) {
	w, e := newWorld(t, 2)
	a, b := e[0], e[1]
	a.reports(watch(1))
	b.reports(watch(1, "b1:bob"))
	a.received = nil
	next := &edge{world: w}
	_, replaced, err := w.Attach(&meshv1.TrackHello{Edge: "b", Incarnation: 2}, next, w.now)
	if err != nil || replaced != store.Port(b) {
		t.Errorf("replaced %v, %v", replaced, err)
	}
	a.receives("-b1")
	if _, _, err := w.Attach(&meshv1.TrackHello{Edge: "b", Incarnation: 1}, b, w.now); !errors.Is(err, store.ErrEarlierIncarnation) {
		t.Errorf("earlier incarnation: %v", err)
	}
	for _, hello := range []*meshv1.TrackHello{nil, {Edge: "x"}, {Edge: "a b", Incarnation: 1}} {
		if _, _, err := w.Attach(hello, b, w.now); !errors.Is(err, store.ErrNoEdge) {
			t.Errorf("%v: %v", hello, err)
		}
	}
}

func TestMovingPresenceIsReplacedInOneUpdate(t *testing.T) {
	w, e := newWorld(t, 3)
	a, b, c := e[0], e[1], e[2]
	a.reports(watch(1))
	b.reports(watch(1, "b1:bob"))
	c.reports(watch(1))
	a.received, b.received, c.received = nil, nil, nil
	b.reports(&meshv1.TrackChange{Moving: []string{"b1"}, Unwatch: true})
	b.detach()
	w.pass(5 * time.Second)
	a.receives()
	c.reports(put("c1:bob"))
	a.receives("+c1:bob(b1) -b1")
	c.receives("-b1")
	w.pass(store.MoveTime)
	a.receives()
}

func TestLastClientsOfAStoppedEdgeSeeEachOther(t *testing.T) {
	w, e := newWorld(t, 2)
	old, next := e[0], e[1]
	old.reports(watch(1, "a1:ann", "a2:bob"))
	old.reports(&meshv1.TrackChange{Moving: []string{"a1", "a2"}, Unwatch: true})
	old.detach()
	w.pass(store.TickInterval)

	next.reports(watch(1, "b1:ann"))
	next.receives("state +a2:bob")
}

func TestTopicThatReturnsWhileItsClientsMoveWaitsForAllEdges(t *testing.T) {
	w, e := newWorld(t, 3)
	old, a, b := e[0], e[1], e[2]
	old.reports(watch(1, "o1:ann"))
	old.reports(&meshv1.TrackChange{Moving: []string{"o1"}, Unwatch: true})
	old.detach()
	w.pass(store.TickInterval)

	w.Announcing(a.at, w.now)
	a.reports(watch(1, "a1:ann"))
	a.announced(8)
	a.receives()

	w.Announcing(b.at, w.now)
	b.reports(watch(1, "b1:bob"))
	b.announced(8)
	w.pass(store.SyncTimeout)
	a.receives("state +b1:bob")
}

func TestMovingPresenceEnds(t *testing.T) {
	w, e := newWorld(t, 2)
	a, b := e[0], e[1]
	a.reports(watch(1))
	b.reports(watch(1, "b1:bob", "b2:bob"))
	a.received, b.received = nil, nil
	b.reports(&meshv1.TrackChange{Moving: []string{"b1"}})
	a.receives("-b1") // bob still has another presence
	b.receives("-b1")
	b.reports(&meshv1.TrackChange{Moving: []string{"b2"}})
	w.pass(store.MoveTime - store.TickInterval)
	a.receives()
	w.pass(store.TickInterval)
	a.receives("-b2")
	b.receives("-b2")
}

func TestNewOwnerWaitsForAllEdges(t *testing.T) {
	now := time.Unix(1_700_000_000, 0)
	w := &world{store.New(store.DefaultLimits(), now), t, now}
	a := w.attach("a", 1)
	a.reports(watch(1, "a1:ann"))
	a.announced(7)
	w.pass(store.SyncTimeout - store.TickInterval)
	b := w.attach("b", 1)
	b.reports(watch(1, "b1:bob"))
	w.pass(store.SyncTimeout - store.TickInterval)
	a.receives()
	w.pass(store.TickInterval)
	a.receives("state +b1:bob") // b has been silent for SyncTimeout
	b.receives("state +a1:ann")

	// A new view assigns another topic to this instance.
	a.world.Announcing(a.at, w.now)
	a.reports(&meshv1.TrackChange{Topic: "other", Watch: 2, Put: put("a2:ann").GetPut()})
	a.announced(8)
	b.announced(7)
	a.receives()
	w.pass(time.Second)
	a.receives()
	b.reports(&meshv1.TrackChange{Topic: "other", Watch: 2, Put: put("b2:bob").GetPut()})
	b.announced(8)
	a.receives("state +b2:bob")
	b.receives("state +a2:ann")
	if s := w.Stats(); s.Synced != 2 || s.SyncTime != 2*store.SyncTimeout-store.TickInterval+time.Second {
		t.Errorf("%+v", s)
	}
}

func TestReleaseSendsNoUpdates(t *testing.T) {
	w, e := newWorld(t, 3)
	a, b, c := e[0], e[1], e[2]
	a.reports(watch(1, "a1:ann"))
	b.reports(watch(1, "b1:bob"))
	a.received, b.received = nil, nil
	b.reports(&meshv1.TrackChange{Release: true})
	b.announced(8)
	c.reports(watch(1, "c1:cid")) // it still has the old view
	a.receives()
	c.receives()
	a.reports(&meshv1.TrackChange{Release: true})
	a.announced(8)
	c.reports(&meshv1.TrackChange{Release: true})
	c.announced(8)
	w.pass(store.ReleaseTime)
	for _, edge := range e {
		edge.receives()
	}
	if s := w.Stats(); s.Topics != 0 || s.Presences != 0 || w.Waits() {
		t.Errorf("%+v", s)
	}
}

func TestLargeTopicSendsCounts(t *testing.T) {
	w, e := newWorld(t, 2)
	a, b := e[0], e[1]
	some := func(from, to int) (all []string) {
		for i := from; i < to; i++ {
			all = append(all, fmt.Sprintf("b%d:k%d", i, i))
		}
		return all
	}
	a.reports(&meshv1.TrackChange{Watch: 1, MaxListed: 10})
	b.reports(&meshv1.TrackChange{Watch: 1, MaxListed: 10, Put: put(some(0, 10)...).GetPut()})
	a.received = nil
	b.reports(put("b10:k10"))
	a.receives("#11")
	b.reports(put(some(11, 20)...))
	b.reports(put(some(20, 30)...))
	a.receives()
	w.pass(store.CountInterval)
	a.receives("#30")
	var gone []string
	for i := 10; i < 30; i++ {
		gone = append(gone, fmt.Sprintf("b%d", i))
	}
	b.reports(&meshv1.TrackChange{Gone: gone})
	w.pass(store.CountInterval)
	a.receives("#10") // the list needs 10 % fewer presences than the limit
	b.reports(&meshv1.TrackChange{Gone: []string{"b0"}})
	if len(a.received) != 1 || !a.received[0].GetReset_() || len(a.received[0].GetPut()) != 9 {
		t.Errorf("received %v", a.received)
	}
	if people, keys, err := w.Count("room", w.now); people != 9 || keys != 9 || err != nil {
		t.Errorf("%d presences, %d keys, %v", people, keys, err)
	}
}

func TestLargeStateIsSplit(t *testing.T) {
	_, e := newWorld(t, 2)
	c := &meshv1.TrackChange{Watch: 1}
	for i := range 1200 {
		c.Put = append(c.Put, &presencev1.Presence{Key: "k", Ref: fmt.Sprintf("r%d", i), Meta: "{}"})
	}
	e[0].reports(c)
	e[1].reports(&meshv1.TrackChange{Watch: 1, MaxListed: 5000})
	rows := 0
	for i, u := range e[1].received {
		rows += len(u.GetPut())
		if u.GetReset_() != (i == 0) || u.GetComplete() != (i == len(e[1].received)-1) {
			t.Errorf("part %d: reset %t, complete %t", i, u.GetReset_(), u.GetComplete())
		}
	}
	if rows != 1200 || len(e[1].received) < 3 {
		t.Errorf("%d presences in %d parts", rows, len(e[1].received))
	}
}

func TestEdgeReconnectsWithAnotherView(t *testing.T) {
	w, e := newWorld(t, 2)
	a, b := e[0], e[1]
	a.reports(watch(1))
	b.reports(watch(1, "b1:bob"))
	a.received = nil
	b.detach()
	b = w.attach("b", 1)
	b.announced(8) // it reported bob to another instance
	w.pass(time.Second)
	a.receives()
	a.reports(&meshv1.TrackChange{Release: true})
	a.announced(8)
	if s := w.Stats(); s.Topics != 0 || s.Presences != 0 {
		t.Errorf("%+v", s)
	}
}
