package uplink

import (
	"cmp"
	"maps"
	"slices"

	"github.com/skein-mesh/skein/internal/cluster"
	"github.com/skein-mesh/skein/internal/wait"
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
	decoded := &view{hash: v.GetHash(), members: cluster.DecodeMember(v.GetMembers())}
	var ready []ring.Member
	for _, m := range decoded.members {
		if m.Role == cluster.RoleRouter && m.State == cluster.StateReady {
			ready = append(ready, ring.Member{ID: m.ID, Incarnation: m.Incarnation})
		}
	}
	decoded.ring = ring.New(ready...)
	return decoded
}

// handleHello records which router process a stream leads to, and gives the stream the inbox of that process. It
// returns false if the stream is redundant or outdated, and must end.
func (c *core) handleHello(stream *routerStream, hello *meshv1.Hello) bool {
	c.mu.Lock()
	defer c.mu.Unlock()

	stream.id = hello.GetId()
	stream.incarnation = hello.GetIncarnation()
	stream.site = hello.GetSite()

	previous := c.inboxes[stream.id]
	stream.inbox = previous
	if previous == nil || previous.incarnation != stream.incarnation {
		stream.inbox = &inbox{incarnation: stream.incarnation}
	}
	stream.inbox.used = c.now
	// A rejected stream counts too, because detach subtracts it in any case.
	if !stream.bootstrap {
		stream.inbox.openStreams++
	}

	if c.isRedundant(stream) || c.isOutdated(stream) {
		return false
	}

	// If the router has restarted, the next sweep decides whether its earlier process has lost messages.
	if previous != nil && previous != stream.inbox {
		c.replaced[stream.id] = previous
	}
	c.inboxes[stream.id] = stream.inbox
	return true
}

// isRedundant reports whether stream is a bootstrap stream to a router that already has a regular one.
func (c *core) isRedundant(stream *routerStream) bool {
	return stream.bootstrap && c.streams[stream.id] != nil
}

// isOutdated reports whether a stream to a later process of the stream's router is attached.
func (c *core) isOutdated(stream *routerStream) bool {
	other := c.streams[stream.id]
	return other != nil && other.incarnation > stream.incarnation
}

// handleView stores the view of the stream's router. The stream is attached after its first
// view. It returns false if a stream to a later process of this router was attached
// between the hello and the first view.
func (c *core) handleView(stream *routerStream, message *meshv1.View, fx *effects) bool {
	next := decodeView(message)
	c.mu.Lock()
	defer c.mu.Unlock()
	defer c.continueAnnouncing(fx)

	first := stream.view == nil
	if first && c.isOutdated(stream) {
		return false
	}

	viewChanged := first || stream.view.hash != next.hash
	if !first && stream.lag.late(c.now) {
		c.noteLateOwners(stream.view.ring, next.ring)
	}
	stream.view = next

	if first {
		c.attached[stream] = struct{}{}
		c.beginTenure(stream, fx)
		if !stream.bootstrap {
			if old := c.streams[stream.id]; old != nil {
				old.waiting = nil // the announcement on the new stream takes over these joins
			}
			c.streams[stream.id] = stream
		}
	}

	c.updateMembers()
	adoptedNewView := c.elect(fx)
	routerCaughtUp := viewChanged && next.hash == c.adopted.hash
	switch {
	case adoptedNewView: // elect has begun an announcement to all routers
	case c.streams[stream.id] != stream: // a bootstrap stream or a replaced one gets no interests
	case first:
		c.announceTo(stream)
	case routerCaughtUp && len(stream.waiting) > 0:
		// The router has the topics already, announced under this view. An empty
		// step returns an acknowledgement with the new view, which confirms joins.
		stream.sendStep(&meshv1.Interest{View: c.adopted.hash})
	}

	// Publishes and barriers may have been waiting for a stream to this router.
	if first {
		c.sendAllBuffered(fx)
	}
	if first && !stream.bootstrap {
		c.sendBarriers(stream, c.barriers[stream.id]...)
	}
	return true
}

// detach removes a stream that has ended. The stream may never have been attached.
func (c *core) detach(stream *routerStream, fx *effects) {
	c.mu.Lock()
	defer c.mu.Unlock()
	defer c.continueAnnouncing(fx)

	if stream.inbox != nil && !stream.bootstrap {
		stream.inbox.openStreams--
	}
	if _, ok := c.attached[stream]; !ok {
		return
	}

	delete(c.attached, stream)
	stream.inbox.used = c.now
	if c.streams[stream.id] == stream {
		delete(c.streams, stream.id)
	}
	stream.waiting = nil
	c.noteIfLastOfItsView(stream, fx)

	// The election comes first, so that retries go to the owners that the remaining routers report.
	c.updateMembers()
	c.elect(fx)
	c.interruptTenure(stream, fx)
	c.failOrRetry(stream, fx)
}

// elect adopts the view that most attached routers report. It reports whether the view
// has changed.
func (c *core) elect(fx *effects) bool {
	type candidate struct {
		view  *view
		votes int
	}
	var candidates []candidate
	for _, stream := range c.voters() {
		if c.isRedundant(stream) {
			continue // count each router only once
		}
		i := slices.IndexFunc(candidates, func(e candidate) bool { return e.view.hash == stream.view.hash })
		if i < 0 {
			i = len(candidates)
			candidates = append(candidates, candidate{view: stream.view})
		}
		candidates[i].votes++
	}
	if len(candidates) == 0 {
		return false // keep the last view until a router reports one
	}

	// Ties are broken by size and hash, so that edges with the same reports adopt the same view.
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

	c.earlierViews = append(c.earlierViews, c.adopted.ring)
	c.adopted = *best.view
	c.announceAll()
	c.sendAllBuffered(fx)
	return true
}

// voters returns the attached streams whose views count. A router of another group must not win an election while
// the fleet restarts, and must get no calls, so it counts only if nothing else is left.
func (c *core) voters() []*routerStream {
	all := slices.Collect(maps.Keys(c.attached))
	outside := func(stream *routerStream) bool {
		return c.outside[ring.Member{ID: stream.id, Incarnation: stream.incarnation}]
	}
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

// served describes the edge's group for the prober. routers has the ready routers of the adopted view, and is empty
// unless the edge is ready and attached. own has the addresses of all routers in the reported views that match the
// adopted one, and others has the addresses in the remaining views.
func (c *core) served() (routers []*meshv1.Member, own, others []string) {
	c.mu.Lock()
	defer c.mu.Unlock()

	for stream := range c.attached {
		addresses := &others
		if stream.view.hash == c.adopted.hash {
			addresses = &own
		}
		for _, m := range stream.view.members {
			if m.Role == cluster.RoleRouter && !slices.Contains(*addresses, m.Address) {
				*addresses = append(*addresses, m.Address)
			}
		}
	}

	if c.reach.ready && len(own) > 0 {
		for _, m := range c.adopted.members {
			if m.Role == cluster.RoleRouter && m.State == cluster.StateReady {
				routers = append(routers, &meshv1.Member{Id: m.ID, Incarnation: m.Incarnation, Address: m.Address})
			}
		}
	}
	return routers, own, others
}

// updateMembers merges the members of the voters' views, and wakes [Uplink.Run] to adjust the links. Without an
// attached stream, the last known members remain, so that the edge can reconnect to them.
func (c *core) updateMembers() {
	wait.Wake(c.changed)
	if len(c.attached) == 0 {
		return
	}

	var known []member
	for _, stream := range c.voters() {
		known = append(known, stream.view.members...)
	}
	c.known = cluster.Latest(known)
}

// position returns the position of the last delivery from a router on earlier streams.
func (c *core) position(id string) *meshv1.Position {
	c.mu.Lock()
	in := c.inboxes[id]
	c.mu.Unlock()
	return in.position()
}

// reportMissed interrupts the topics that the stream's router owns, because some of their messages may be
// lost. A router that was disconnected may not be in the view yet, so its topics are
// computed as if it were.
func (c *core) reportMissed(stream *routerStream, fx *effects) {
	c.mu.Lock()
	defer c.mu.Unlock()

	// The router may have owned other topics when its previous stream ended.
	missed := gap{why: " no longer has the deliveries that this edge missed", ended: stream.inbox.wallEnded}
	c.interruptOwned(stream.id, missed, fx, including(c.adopted.ring, stream.id), stream.inbox.ring)
	c.doubtIfReturned(stream, fx)
}

// members returns the known members of a role. The slice belongs to the caller.
func (c *core) members(role cluster.Role) []member {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(c.known), func(m member) bool { return m.Role != role || m.Address == "" })
}

// bootstrapNeeded reports whether the edge needs the bootstrap link whose latest stream is given; stream may be nil.
// An attached stream is needed until its router has a regular one. Otherwise the link is needed only while the edge
// has no regular stream at all.
func (c *core) bootstrapNeeded(stream *routerStream) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if stream != nil {
		if _, ok := c.attached[stream]; ok {
			return c.streams[stream.id] == nil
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

// isAttached reports whether the stream is attached.
func (c *core) isAttached(stream *routerStream) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	_, ok := c.attached[stream]
	return ok
}
