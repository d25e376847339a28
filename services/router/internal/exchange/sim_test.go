package exchange_test

import (
	"fmt"
	"slices"
	"time"

	"pgregory.net/rapid"

	"github.com/skein-mesh/skein/internal/namespace"
	"github.com/skein-mesh/skein/pkg/channel"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
	"github.com/skein-mesh/skein/services/router/internal/exchange"
	"github.com/skein-mesh/skein/services/router/internal/ownership"
	"github.com/skein-mesh/skein/services/router/internal/publish"
)

// world runs routers and edges in one goroutine. Each stream consists of two pipes. A
// step moves a few items through a random pipe. The time does not change between steps.
type world struct {
	t       *rapid.T
	now     time.Time
	routers map[string]*router
	edges   []*edge
	members []*meshv1.Member // that every router receives from gossip eventually
	pipes   []*pipe
	sent    []*message
	serial  uint64

	limits func(topic string) *namespace.History
	truth  map[string]map[channel.Position]string // names of messages by topic and position
}

// message is a publish and its outcome.
type message struct {
	name, publisher, topic string
	done, failed           bool
	owed                   []*edge // edges whose interest was confirmed before the publish; they must receive it
	owedBackends           []*backend
}

// pipe moves items in order. Several items may form one batch. The receiver handles the
// items of a batch by class, lowest first, like the fields of a message.
type pipe struct {
	items  []item
	broken bool
	to     *router // that reads it as a stream; nil for edges and gossip
}

type item struct {
	class int
	run   func()
}

func (p *pipe) push(class int, run func()) {
	if !p.broken {
		p.items = append(p.items, item{class, run})
	}
}

func (p *pipe) breakOff() { p.broken, p.items = true, nil }

func (p *pipe) carry(n int) {
	batch := slices.Clone(p.items[:min(n, len(p.items))])
	p.items = p.items[len(batch):]
	if p.to != nil {
		p.to.x.Received()
	}
	slices.SortStableFunc(batch, func(a, b item) int { return a.class - b.class })
	for _, it := range batch {
		if !p.broken {
			it.run()
		}
	}
}

func newWorld(t *rapid.T, routers, edges int, limits func(string) *namespace.History) *world {
	w := &world{t: t, now: time.Unix(1_000_000, 0), routers: map[string]*router{}, limits: limits, truth: map[string]map[channel.Position]string{}}
	for range routers {
		w.addRouter()
	}
	for i := range edges {
		w.edges = append(w.edges, newEdge(w, fmt.Sprintf("edge-%d", i)))
	}
	w.quiesce()
	return w
}

func (w *world) pipe() *pipe { return w.pipeTo(nil) }

func (w *world) pipeTo(r *router) *pipe {
	p := &pipe{to: r}
	w.pipes = append(w.pipes, p)
	return p
}

// step moves some items. It returns false if all pipes are empty.
func (w *world) step() bool {
	w.pipes = slices.DeleteFunc(w.pipes, func(p *pipe) bool { return p.broken })
	var full []*pipe
	for _, p := range w.pipes {
		if len(p.items) > 0 {
			full = append(full, p)
		}
	}
	if len(full) == 0 {
		return false
	}
	choice := w.draw(len(full)*4, "pipe")
	full[choice/4].carry(1 + choice%4*2)
	return true
}

// tick advances the time by 20 ms. It reports whether a router still waits for a timeout.
func (w *world) tick() (waits bool) {
	w.now = w.now.Add(exchange.TickInterval)
	for _, p := range w.pipes {
		if p.to != nil && w.now.Nanosecond() == 0 {
			p.push(0, func() {}) // a heartbeat
		}
	}
	for _, r := range w.alive() {
		waits = r.x.Tick() || waits
		waits = r.advance() || waits
	}
	for _, e := range w.edges {
		waits = e.readMissing() || waits
	}
	return waits
}

// quiesce runs until no router waits and all pipes are empty.
func (w *world) quiesce() {
	for calm, ticks := 0, 0; calm < 3; ticks++ {
		calm++
		for w.drainOnce() {
			calm = 0
		}
		if w.tick() {
			calm = 0
		}
		if ticks > 1000 {
			w.t.Fatalf("still busy after 20 s\n%s", w.dump())
		}
	}
}

func (w *world) drainOnce() bool {
	any := false
	for _, p := range slices.Clone(w.pipes) {
		for len(p.items) > 0 && !p.broken {
			p.carry(4)
			any = true
		}
	}
	w.pipes = slices.DeleteFunc(w.pipes, func(p *pipe) bool { return p.broken })
	return any
}

func (w *world) alive() []*router {
	var list []*router
	for _, id := range sortedIDs(w.routers) {
		if r := w.routers[id]; !r.dead {
			list = append(list, r)
		}
	}
	return list
}

// gossip sends the current members to every live router through gossip.
func (w *world) gossip() {
	for _, r := range w.alive() {
		r.receiveMembers(slices.Clone(w.members))
	}
}

func (w *world) setState(id string, s meshv1.State) {
	for i, m := range w.members {
		if m.GetId() == id {
			w.members[i] = &meshv1.Member{Id: id, Incarnation: m.GetIncarnation(), Role: m.GetRole(), State: s, Address: m.GetAddress()}
		}
	}
	w.gossip()
}

func (w *world) forget(id string) {
	w.members = slices.DeleteFunc(slices.Clone(w.members), func(m *meshv1.Member) bool { return m.GetId() == id })
	w.gossip()
}

func sortedIDs[V any](m map[string]V) []string {
	ids := make([]string, 0, len(m))
	for id := range m {
		ids = append(ids, id)
	}
	slices.Sort(ids)
	return ids
}

// router is an exchange with a simulation of services/router.
type router struct {
	w  *world
	id string
	x  *exchange.Exchange

	incarnation uint64

	members   []*meshv1.Member
	gossip    *pipe
	links     map[string]*link
	streams   []*stream
	inbound   []*link
	startTime time.Time
	status    *ownership.Status
	reach     ownership.Reach
	leaving   time.Time
	dead      bool
	backend   *backend
}

func (w *world) addRouter() *router {
	w.serial++
	r := &router{
		w: w, id: fmt.Sprintf("router-%d", w.serial), incarnation: w.serial, links: map[string]*link{}, startTime: w.now,
	}
	if w.limits == nil { // other topics than the simulated ones have their histories in a store
		r.reach = ownership.Reach{Needed: true, Percent: 100}
	}
	r.status = &ownership.Status{Reach: func() ownership.Reach { return r.reach }}
	r.x = exchange.New(exchange.Options{
		ID: r.id, Now: func() time.Time { return w.now }, Parallel: true, Status: r.status,
		History: w.limits, HistoryBytes: 1 << 30, HistoryRules: &meshv1.HistoryRules{},
	})
	r.gossip = w.pipe()
	r.backend = &backend{w: w, r: r, pending: map[uint64]*message{}, got: map[string][]string{}}
	r.backend.subscribe()
	w.routers[r.id] = r
	w.members = append(slices.Clone(w.members), &meshv1.Member{
		Id: r.id, Incarnation: w.serial, Role: meshv1.Role_ROLE_ROUTER, State: joining, Address: r.id,
	})
	r.take(slices.Clone(w.members)) // a router lists itself immediately
	w.gossip()
	return r
}

func (r *router) receiveMembers(members []*meshv1.Member) {
	r.gossip.push(0, func() { r.take(members) })
}

func (r *router) take(members []*meshv1.Member) {
	r.members = members
	r.x.SetMembers(members)
	seen := map[string]bool{}
	for _, m := range members {
		seen[m.GetId()] = true
		if r.links[m.GetId()] == nil && m.GetId() != r.id {
			r.dial(m.GetId())
		}
	}
	for _, id := range sortedIDs(r.links) {
		if !seen[id] {
			r.links[id].breakOff()
			delete(r.links, id)
		}
	}
}

// advance takes the next step of the life cycle. It reports whether the router is still joining or leaving.
func (r *router) advance() bool {
	state, due := r.status.State(), ownership.StateReady
	if r.status.StandsBy() {
		due = ownership.StateStandby
	}
	switch state {
	case ownership.StateJoining:
		if len(r.gossip.items) > 0 || !r.x.Prepared() && r.w.now.Sub(r.startTime) <= 3*time.Second {
			return true
		}
	case ownership.StateLeaving:
		if r.x.CanLeave() && len(r.backend.pending) == 0 || r.w.now.Sub(r.leaving) > 5*time.Second {
			r.stop()
			r.w.forget(r.id)
		}
		return !r.dead
	case ownership.StateReady, ownership.StateStandby:
	}
	if state != due {
		r.become(due)
	}
	return false
}

func (r *router) become(s ownership.State) {
	listed := map[ownership.State]meshv1.State{
		ownership.StateJoining: joining, ownership.StateStandby: joining,
		ownership.StateReady: ready, ownership.StateLeaving: leaving,
	}
	r.status.Enter(s)
	r.w.setState(r.id, listed[s])
}

func (r *router) leave() {
	r.become(ownership.StateLeaving)
	for len(r.gossip.items) > 0 { // a router lists itself immediately
		r.gossip.carry(1)
	}
	r.x.HandOver()
	r.leaving = r.w.now
}

// stop closes every stream, like a crash.
func (r *router) stop() {
	r.dead = true
	r.gossip.breakOff()
	for _, id := range sortedIDs(r.links) {
		r.links[id].breakOff()
	}
	for _, l := range r.inbound {
		l.breakOff()
	}
	for _, s := range r.streams {
		s.breakOff()
	}
}

// link is the stream that one router opened to another.
type link struct {
	from, to *router
	up, down *pipe
	in       *exchange.Inbound
	live     bool // LinkUp was called
	over     bool
}

func (r *router) dial(id string) {
	to := r.w.routers[id]
	l := &link{from: r, to: to, up: r.w.pipeTo(to), down: r.w.pipeTo(r)}
	r.links[id] = l
	if to.dead {
		l.breakOff()
		return
	}
	to.inbound = append(to.inbound, l)
	l.up.push(1, func() {
		l.in, _, _ = to.x.Accept(&meshv1.Hello{
			Id: r.id, Incarnation: r.incarnation, Histories: r.x.Histories.Rules(),
		}, replies{l})
		l.down.push(1, func() {
			l.live = true
			r.x.LinkUp(id, l)
		})
	})
}

func (l *link) breakOff() {
	if l.over {
		return
	}
	l.over = true
	l.up.breakOff()
	l.down.breakOff()
	news := l.from.w.pipe()
	news.push(0, func() {
		if l.in != nil && !l.to.dead {
			l.to.x.Dismiss(l.in)
		}
		if l.from.dead {
			return
		}
		var was publish.Link
		if l.live {
			was = l
		}
		l.from.x.LinkDown(l.to.id, was)
		if l.from.links[l.to.id] == l {
			delete(l.from.links, l.to.id)
			if !l.to.dead && slices.ContainsFunc(l.from.members, func(m *meshv1.Member) bool { return m.GetId() == l.to.id }) {
				l.from.dial(l.to.id)
			}
		}
	})
}

func (l *link) Forward(p *meshv1.Publish) bool {
	l.up.push(5, func() { l.to.x.Forward(l.in, p) })
	return true
}

func (l *link) Deliver(b *meshv1.Broadcast) bool {
	l.up.push(6, func() { l.to.x.DeliverFrom(l.in, b) })
	return true
}

func (l *link) Control(m *meshv1.PeerRequest) {
	class := 3
	switch {
	case m.GetSubscriptions() != nil:
		class = 2
		if m.GetSubscriptions().GetSeq() == 0 {
			break
		}
		defer l.up.push(9, func() {
			state := l.to.status.State()
			l.down.push(2, func() {
				l.from.x.SubscriptionsDone(l.to.id, l, m.GetSubscriptions().GetSeq(), state != ownership.StateJoining)
			})
		})
	case m.GetReleased() != 0:
		l.up.push(7, func() { l.to.x.Released(l.in, m.GetReleased()) })
		return
	}
	l.up.push(class, func() { l.to.x.HandlePeerState(l.in, m) })
}

type replies struct{ l *link }

func (r replies) Done(seq uint64, o publish.Outcome) {
	l := r.l
	ack := &meshv1.PublishAck{Seq: seq, Error: o.Error, Uncertain: o.Uncertain}
	l.down.push(1, func() { l.from.x.ForwardDone(l.to.id, l, ack) })
}
