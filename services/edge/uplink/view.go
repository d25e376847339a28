package uplink

import (
	"cmp"
	"maps"
	"slices"

	"github.com/skein-mesh/skein/internal/wait"
	"github.com/skein-mesh/skein/pkg/cluster"
	"github.com/skein-mesh/skein/pkg/cluster/memberpb"
	"github.com/skein-mesh/skein/pkg/ring"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
)

// member is a router or presence instance in a view.
type member = cluster.Member

// view is the state of the fleet as one router knows it. It is immutable.
type view struct {
	hash    uint64
	ring    ring.Ring // the ready routers
	members []member  // all members to connect to
}

func decodeView(v *meshv1.View) *view {
	d := &view{hash: v.GetHash(), members: memberpb.Decode(v.GetMembers())}
	var ready []ring.Member
	for _, m := range d.members {
		if m.Role == cluster.RoleRouter && m.State == cluster.StateReady {
			ready = append(ready, ring.Member{ID: m.ID, Incarnation: m.Incarnation})
		}
	}
	d.ring = ring.New(ready...)
	return d
}

// handleHello stores the router of stream p. It returns false if a stream to a later
// process of this router is attached, or if p is a bootstrap stream to a router that
// already has a regular stream.
func (c *core) handleHello(p *routerStream, hello *meshv1.Hello) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	p.id, p.incarnation, p.keeps = hello.GetId(), hello.GetIncarnation(), hello.GetKeepsInterests()
	known := c.inboxes[p.id]
	p.inbox = known
	if known == nil || known.incarnation != p.incarnation {
		p.inbox = &inbox{incarnation: p.incarnation}
	}
	p.inbox.used = c.now
	if !p.seed {
		p.inbox.open++
	}
	if p.seed && c.streams[p.id] != nil || c.outdated(p) {
		return false
	}
	if known != nil && known != p.inbox {
		c.replaced[p.id] = known
	}
	c.inboxes[p.id] = p.inbox
	return true
}

// outdated reports whether a stream to a later process of p's router is attached.
func (c *core) outdated(p *routerStream) bool {
	other := c.streams[p.id]
	return other != nil && other.incarnation > p.incarnation
}

// handleView stores the view of p's router. The stream is attached after its first
// view. It returns false if a stream to a later process of this router was attached
// between the hello and the first view.
func (c *core) handleView(p *routerStream, message *meshv1.View, fx *effects) bool {
	next := decodeView(message)
	defer c.announceRest() // after the lock is free
	c.mu.Lock()
	defer c.mu.Unlock()
	first := p.view == nil
	if first && c.outdated(p) {
		return false
	}
	moved := first || p.view.hash != next.hash
	if !first && (p.lag.behind || p.lag.silent(c.now)) {
		c.noteLateOwners(p.view.ring, next.ring)
	}
	p.view = next
	if first {
		c.attached[p] = struct{}{}
		c.beginTenure(p, fx)
		if !p.seed {
			if old := c.streams[p.id]; old != nil {
				old.waiting = nil // p repeats the announcement
			}
			c.streams[p.id] = p
		}
	}
	c.updateMembers()
	switch {
	case c.elect(fx): // elect has begun an announcement to all routers
	case c.streams[p.id] != p:
	case first:
		c.announceTo(p)
	case moved && next.hash == c.adopted.hash && len(p.waiting) > 0:
		// The router has the topics already, announced under this view. An empty
		// step returns an acknowledgement with the new view, which confirms joins.
		p.step(&meshv1.Interest{View: c.adopted.hash})
	}
	if first {
		c.releaseAll(fx)
	}
	if first && !p.seed {
		c.sendBarriers(p, c.barriers[p.id]...)
	}
	return true
}

// detached removes a stream that has ended. The stream may never have been attached.
func (c *core) detached(p *routerStream, fx *effects) {
	defer c.announceRest() // after the lock is free
	c.mu.Lock()
	defer c.mu.Unlock()
	if p.inbox != nil && !p.seed {
		p.inbox.open--
	}
	if _, ok := c.attached[p]; !ok {
		return
	}
	delete(c.attached, p)
	p.inbox.used = c.now
	if c.streams[p.id] == p {
		delete(c.streams, p.id)
	}
	p.waiting = nil
	c.updateMembers()
	c.elect(fx)
	c.interruptTenure(p, fx)
	c.abandon(p, fx)
}

// elect adopts the view that most attached routers report. It reports whether the view
// has changed.
func (c *core) elect(fx *effects) bool {
	type candidate struct {
		view  *view
		votes int
	}
	var candidates []candidate
	for _, p := range c.voters() {
		if p.seed && c.streams[p.id] != nil {
			continue // count each router only once
		}
		i := slices.IndexFunc(candidates, func(e candidate) bool { return e.view.hash == p.view.hash })
		if i < 0 {
			i, candidates = len(candidates), append(candidates, candidate{view: p.view})
		}
		candidates[i].votes++
	}
	if len(candidates) == 0 {
		return false // keep the last view until a router reports one
	}
	best := slices.MaxFunc(candidates, func(a, b candidate) int {
		return cmp.Or(
			cmp.Compare(a.votes, b.votes),
			cmp.Compare(len(a.view.ring.Members()), len(b.view.ring.Members())),
			cmp.Compare(a.view.hash, b.view.hash),
		)
	})
	if best.view.hash == c.adopted.hash {
		return false
	}
	c.earlier = append(c.earlier, c.adopted.ring)
	c.adopted = *best.view
	c.announceAll()
	c.releaseAll(fx)
	return true
}

// voters returns the attached streams whose views count. A router of another group must not win an election while
// the fleet restarts, and must get no calls, so it counts only if nothing else is left.
func (c *core) voters() []*routerStream {
	all := slices.Collect(maps.Keys(c.attached))
	outside := func(p *routerStream) bool { return c.outside[ring.Member{ID: p.id, Incarnation: p.incarnation}] }
	if inside := slices.DeleteFunc(slices.Clone(all), outside); len(inside) > 0 {
		return inside
	}
	return all
}

// setOutside replaces the routers that belong to another group. The next view that a router reports starts an election.
func (c *core) setOutside(routers map[ring.Member]bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !maps.Equal(c.outside, routers) {
		c.outside = routers
		c.updateMembers()
	}
}

// served returns the ready routers of the adopted view, or none unless the edge is ready and attached. own has the
// addresses of all routers in that view, and others those in the other views.
func (c *core) served() (routers []*meshv1.Member, own, others []string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for p := range c.attached {
		addresses := &others
		if p.view.hash == c.adopted.hash {
			addresses = &own
		}
		for _, m := range p.view.members {
			if m.Role == cluster.RoleRouter && !slices.Contains(*addresses, m.Address) {
				*addresses = append(*addresses, m.Address)
			}
		}
	}
	if c.reach.ready && len(own) > 0 {
		for _, m := range c.adopted.ring.Members() {
			routers = append(routers, &meshv1.Member{Id: m.ID, Incarnation: m.Incarnation})
		}
	}
	return routers, own, others
}

// updateMembers updates the known members from all reported views. Without an attached
// stream, the last known members remain.
func (c *core) updateMembers() {
	wait.Wake(c.changed)
	if len(c.attached) == 0 {
		return
	}
	var known []member
	for _, p := range c.voters() {
		known = append(known, p.view.members...)
	}
	c.known = cluster.Latest(known)
}

// position returns the position of the last delivery from a router on earlier streams.
func (c *core) position(id string) *meshv1.Position {
	c.mu.Lock()
	b := c.inboxes[id]
	c.mu.Unlock()
	return b.position()
}

// missed fails the topics that p's router owns, because some of their messages may be
// lost. A router that was disconnected may not be in the view yet, so its topics are
// computed as if it were.
func (c *core) missed(p *routerStream, fx *effects) {
	c.mu.Lock()
	defer c.mu.Unlock()
	id := p.id
	owner := including(c.adopted.ring, id).Owner
	const why = " no longer has the deliveries that this edge missed"
	fx.fail(id+why, func(topic string) bool { return owner(topic) == id })
	c.failOwned(id, p.inbox.ring, why, fx)
}

// members returns the known members of a role. The slice belongs to the caller.
func (c *core) members(role cluster.Role) []member {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(c.known), func(m member) bool { return m.Role != role || m.Address == "" })
}

// seedNeeded reports whether a bootstrap stream is needed: while no regular stream is
// attached, or if p leads to a router without a regular stream. p is nil if the stream
// is not open.
func (c *core) seedNeeded(p *routerStream) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if p != nil {
		if _, ok := c.attached[p]; ok {
			return c.streams[p.id] == nil
		}
	}
	return len(c.streams) == 0
}

// alone reports whether no router is attached.
func (c *core) alone() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.attached) == 0
}

// isAttached reports whether p is attached.
func (c *core) isAttached(p *routerStream) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	_, ok := c.attached[p]
	return ok
}
