package presence

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/skein-mesh/skein/pkg/channel"
	"github.com/skein-mesh/skein/pkg/ring"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
	"github.com/skein-mesh/skein/services/presence/store"
)

// fleet simulates edges and presence instances without a network. Messages wait in a list
// until the test delivers them. The clock is manual.
type fleet struct {
	t            failer
	now          time.Time
	edges        []*edge
	instances    []*instance
	incarnations uint64
	maxListed    int
	last         time.Time // last change of the set of instances
	story        [][]any   // recorded events, to explain a failure
}

func (f *fleet) note(what ...any) {
	f.story = append(f.story, append([]any{f.now.Format("04:05.000")}, what...))
}

// fail ends the test with the last recorded events.
func (f *fleet) fail(format string, args ...any) {
	f.t.Helper()
	var story strings.Builder
	for _, line := range f.story[max(0, len(f.story)-100):] {
		fmt.Fprintln(&story, line...)
	}
	f.t.Fatalf("%s\n%s", story.String(), fmt.Sprintf(format, args...))
}

// failer is implemented by [testing.T] and [rapid.T].
type failer interface {
	Helper()
	Fatalf(format string, args ...any)
}

type instance struct {
	id          string
	incarnation uint64
	store       *store.Store // nil while it is down
}

type edge struct {
	fleet   *fleet
	id      string
	core    *core
	wires   map[*instance]*wire
	clients map[string][]*client // by topic
	adopted time.Time            // last time when it adopted the view
}

// wire is the stream between an edge and an instance.
type wire struct {
	edge        *edge
	instance    *instance
	incarnation uint64
	at          *store.Edge
	up          []*meshv1.TrackStep
	down        []*meshv1.TrackUpdate
	since       time.Time // of the oldest message
}

func (*wire) progress() (sent, taken uint64) { return 0, 0 }

func (w *wire) send(s *meshv1.TrackStep) { w.mark(); w.up = append(w.up, s) }

// Send implements [store.Port].
func (w *wire) Send(u *meshv1.TrackUpdate) { w.mark(); w.down = append(w.down, u) }

func (w *wire) mark() {
	if len(w.up)+len(w.down) == 0 {
		w.since = w.edge.fleet.now
	}
}

func newFleet(t failer, edges, instances, maxListed int) *fleet {
	f := &fleet{t: t, now: time.Unix(1_700_000_000, 0), maxListed: maxListed}
	for i := range instances {
		f.instances = append(f.instances, &instance{id: fmt.Sprintf("presence-%d", i)})
		f.startInstance(i)
	}
	for i := range edges {
		e := &edge{fleet: f, id: fmt.Sprintf("edge-%d", i)}
		f.edges = append(f.edges, e)
		e.start()
	}
	f.settle(3 * time.Second)
	return f
}

func (f *fleet) startInstance(i int) {
	f.incarnations++
	f.instances[i].incarnation, f.instances[i].store = f.incarnations, store.New(store.DefaultLimits(), f.now)
	f.last = f.now
}

func (f *fleet) stopInstance(i int) {
	f.instances[i].store = nil
	f.last = f.now
	for _, e := range f.edges {
		e.hangUp(f.instances[i])
	}
}

func (f *fleet) view() ring.Ring {
	var ready []ring.Member
	for _, i := range f.instances {
		if i.store != nil {
			ready = append(ready, ring.Member{ID: i.id, Incarnation: i.incarnation})
		}
	}
	return ring.New(ready...)
}

// start starts a new process of the edge. All its clients are disconnected.
func (e *edge) start() {
	e.fleet.incarnations++
	for i := range e.wires {
		e.hangUp(i)
	}
	cfg := Default(e.id, e.fleet.incarnations)
	e.core, e.wires, e.clients = newCore(cfg), map[*instance]*wire{}, map[string][]*client{}
	e.adopted = e.fleet.now
}

// dial connects to a running instance.
func (e *edge) dial(i *instance) {
	if w := e.wires[i]; i.store == nil || w != nil && w.incarnation == i.incarnation {
		return
	}
	w := &wire{edge: e, instance: i, incarnation: i.incarnation}
	at, _, err := i.store.Attach(&meshv1.TrackHello{Edge: e.id, Incarnation: e.core.cfg.Incarnation}, w, e.fleet.now)
	if err != nil {
		e.fleet.fail("attach: %v", err)
	}
	w.at, e.wires[i] = at, w
	e.core.attach(i.id, w)
}

// hangUp closes a stream. Messages in flight are lost.
func (e *edge) hangUp(i *instance) {
	w := e.wires[i]
	if w == nil {
		return
	}
	delete(e.wires, i)
	e.fleet.note(e.id, "disconnects from", i.id)
	e.core.detach(i.id, w)
	if i.store != nil && i.incarnation == w.incarnation {
		i.store.Detach(w.at, w, e.fleet.now)
	}
}

// hand delivers up to n messages in each direction.
func (w *wire) hand(n int) {
	f := w.edge.fleet
	for range min(n, len(w.up)) {
		step := w.up[0]
		f.note(w.edge.id, "sends to", w.instance.id, step)
		w.up = w.up[1:]
		switch s := step.GetStep().(type) {
		case *meshv1.TrackStep_Change:
			w.instance.store.Change(w.at, s.Change, f.now)
		case *meshv1.TrackStep_Announcing:
			w.instance.store.Announcing(w.at, f.now)
		case *meshv1.TrackStep_Announced:
			w.instance.store.Announced(w.at, s.Announced, f.now)
		}
	}
	for range min(n, len(w.down)) {
		u := w.down[0]
		f.note(w.edge.id, "receives from", w.instance.id, u)
		w.down = w.down[1:]
		w.edge.core.take(u)
	}
	w.since = f.now
}

// Maximum delays in a working fleet.
const (
	slowest = 300 * time.Millisecond // of a message
	slowish = 500 * time.Millisecond // of a new view or stream
)

// pass advances the time, and processes everything that has reached its maximum delay.
func (f *fleet) pass(d time.Duration) {
	for ; d > 0; d -= 50 * time.Millisecond {
		f.now = f.now.Add(50 * time.Millisecond)
		for _, e := range f.edges {
			if f.now.Sub(max2(e.adopted, f.last)) >= slowish {
				e.look()
			}
			for _, w := range e.wires {
				if len(w.up)+len(w.down) > 0 && f.now.Sub(w.since) >= slowest {
					w.hand(1 << 20)
				}
			}
		}
		for _, i := range f.instances {
			if i.store != nil && i.store.Waits() {
				i.store.Tick(f.now)
			}
		}
		f.show()
	}
}

func max2(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}

// look adopts the current view, and connects to all instances.
func (e *edge) look() {
	e.adopted = e.fleet.now
	if view := e.fleet.view(); view.Hash() != e.core.view.Hash() {
		e.fleet.note(e.id, "adopts", view.Hash(), view.Members())
	}
	e.core.adopt(e.fleet.view())
	for _, i := range e.fleet.instances {
		e.dial(i)
	}
}

// settle processes all pending messages for a while.
func (f *fleet) settle(d time.Duration) {
	for ; d > 0; d -= 100 * time.Millisecond {
		for _, e := range f.edges {
			e.look()
		}
		for range 3 {
			for _, e := range f.edges {
				for _, w := range e.wires {
					w.hand(1 << 20)
				}
			}
		}
		f.pass(100 * time.Millisecond)
	}
}

// show sends all due updates to the clients.
func (f *fleet) show() {
	for _, e := range f.edges {
		for {
			s, _, ok := e.core.next(f.now)
			if !ok {
				break
			}
			e.send(s)
		}
	}
}

// send calls [Tracker.send] with the clients of this edge.
func (e *edge) send(s topicUpdate) {
	t := &Tracker{deps: Deps{Deliver: e.deliver}}
	t.send(s)
}

func (e *edge) deliver(b channel.Broadcast) int {
	for _, c := range e.clients[b.Topic] {
		c.take(b.Event, b.Payload)
	}
	return len(e.clients[b.Topic])
}

// join opens a channel. With an empty key, the channel has no presence.
func (e *edge) join(topic, key string) *client {
	c := &client{fleet: e.fleet, edge: e, presence: presence{list: map[string]entry{}}, topic: topic, count: -1}
	e.clients[topic] = append(e.clients[topic], c)
	e.core.enter(topic, c, e.fleet.maxListed, who(key), e.fleet.now)
	return c
}

func who(key string) *localPresence {
	if key == "" {
		return nil
	}
	return &localPresence{key: key, meta: `{"on":"` + key + `"}`}
}

func (e *edge) leave(topic string, c *client, moving bool) {
	e.clients[topic] = slices.DeleteFunc(e.clients[topic], func(o *client) bool { return o == c })
	e.core.leave(topic, c, moving)
}

func (e *edge) moveAll() {
	for topic, clients := range e.clients {
		for _, c := range slices.Clone(clients) {
			e.leave(topic, c, true)
		}
	}
}

// own returns the presences of the edge's channels in a topic.
func (e *edge) own(topic string) (rows []*listedPresence) {
	if t := e.core.topics[topic]; t != nil {
		for _, r := range t.members {
			if r != nil {
				rows = append(rows, r)
			}
		}
	}
	return rows
}

// live returns the refs of all presences in a topic.
func (f *fleet) live(topic string) (refs []string) {
	for _, e := range f.edges {
		for _, r := range e.own(topic) {
			refs = append(refs, r.GetRef())
		}
	}
	slices.Sort(refs)
	return refs
}

// consistent checks that all clients have the correct presence list or number.
func (f *fleet) consistent(topics ...string) {
	f.t.Helper()
	for _, topic := range topics {
		live := f.live(topic)
		for _, e := range f.edges {
			t := e.core.topics[topic]
			if t == nil {
				continue
			}
			f.replica(e, t, live)
			for _, c := range e.clients[topic] {
				if got := c.refs(); !t.counts && !slices.Equal(got, live) {
					f.fail("a client of %s has in %s\n%s\nwant\n%s\nevents:\n%s", e.id, topic,
						strings.Join(got, " "), strings.Join(live, " "), strings.Join(c.events, "\n"))
				}
				if t.counts && c.count != len(live) {
					f.fail("a client of %s has the number %d in %s, want %d", e.id, c.count, topic, len(live))
				}
				if t.counts && len(c.refs()) > 0 {
					f.fail("a client of %s lists %v in %s, which is only counted", e.id, c.refs(), topic)
				}
			}
		}
	}
}

func (f *fleet) replica(e *edge, t *topic, live []string) {
	f.t.Helper()
	if t.counts {
		if len(live) <= f.maxListed || t.total() != uint64(len(live)) {
			f.fail("%s counts %d in %s, want %d with a limit of %d", e.id, t.total(), t.name, len(live), f.maxListed)
		}
		return
	}
	var got []string
	for ref := range t.presences {
		got = append(got, ref)
	}
	slices.Sort(got)
	if !slices.Equal(got, live) || len(live) > f.maxListed {
		f.fail("%s has in %s %v, want %v with a limit of %d", e.id, t.name, got, live, f.maxListed)
	}
}

// empty checks that no data is left.
func (f *fleet) empty() {
	f.t.Helper()
	for _, e := range f.edges {
		if len(e.core.topics)+len(e.core.agenda)+e.core.presences > 0 {
			f.fail("%s has %d topics, %d agenda entries and %d rows left", e.id, len(e.core.topics), len(e.core.agenda), e.core.presences)
		}
	}
	for _, i := range f.instances {
		if i.store == nil {
			continue
		}
		if s := i.store.Stats(); s.Presences+s.Moving+s.Topics > 0 || i.store.Waits() {
			f.fail("%s has data left: %+v", i.id, s)
		}
	}
}
