package exchange

import (
	"time"

	"github.com/skein-mesh/skein/internal/wait"
	"github.com/skein-mesh/skein/pkg/ring"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
	"github.com/skein-mesh/skein/services/router/internal/ownership"
)

// SetMembers replaces the members that gossip lists, including this router.
func (x *Exchange) SetMembers(members []*meshv1.Member) {
	x.begin()
	defer x.commit()

	regainedID := x.members.Set(members)
	x.audience.Backends.FollowMembers()
	if regainedID {
		// Another process had the id of this router. The edges were attached to it, and cannot continue their streams.
		for _, e := range x.audience.Edges.All() {
			x.audience.Edges.Detach(e)
		}
		x.rejoin()
	}
}

// Received reports that a message of an edge or a router has arrived. A router that receives nothing
// stops ordering messages before its streams time out.
func (x *Exchange) Received() { x.isolation.Received(x.opts.Now()) }

// Isolated reports whether this router refuses publishes, because it has lost all edges and at least
// half of the routers.
func (x *Exchange) Isolated() bool {
	x.mu.RLock()
	defer x.mu.RUnlock()
	return x.owners.Isolated && !x.owners.Tolerated
}

// View returns the current view. It must not be changed.
func (x *Exchange) View() *meshv1.View {
	x.mu.RLock()
	defer x.mu.RUnlock()
	return x.members.View()
}

// Suspects returns the sorted ids of the routers that gossip lists as alive but that are
// unreachable from this router.
func (x *Exchange) Suspects() []string {
	x.mu.RLock()
	defer x.mu.RUnlock()
	return x.members.Suspects()
}

// Prepared reports whether a joining router can become ready. It must have streams in
// both directions to all other routers that are not leaving, and all edges of these
// routers must be attached to it.
func (x *Exchange) Prepared() bool {
	x.mu.RLock()
	defer x.mu.RUnlock()
	return x.members.Prepared(x.audience.Edges.Attached())
}

// updateView sends a changed view to the edges, and adopts its owners.
func (x *Exchange) updateView(now time.Time) {
	next, changed := x.members.Update()
	if !changed {
		return
	}

	for _, e := range x.audience.Edges.All() {
		e.Stream.View(x.members.View())
	}

	// The hash covers only the ready routers. A change of other members moves no topic.
	if next.Hash() == x.owners.Ring.Hash() {
		return
	}
	x.owners.Adopt(next, now)
	x.audience.Edges.NoteOwners()
	x.logs.Reassign()

	// A leaving router releases its topics only in HandOver.
	x.releasing = x.handedOver || x.members.Self() != ownership.StateLeaving
	x.wake()
}

// release lets the next owners begin, behind all messages that this router has ordered. It waits for the running
// appends of their topics, which could otherwise reach the store and the subscribers after messages of a new owner.
func (x *Exchange) release(now time.Time) {
	if x.releasing && !x.logs.AppendsForOthers() {
		x.releasing = false
		x.owners.Release(x.fences, now)
	}
}

// Hung delivers after the process or its machine was stopped for [ownership.HangTime]. The caller
// must then reopen all streams, because other routers have ordered newer messages than
// those that wait in the streams.
func (x *Exchange) Hung() <-chan struct{} { return x.hung }

// rejoin gives up all topics, peers and logs, because other routers may have taken over.
func (x *Exchange) rejoin() {
	for id := range x.peers {
		x.linkDown(id)
		x.inboundDown(id)
	}

	for group := range ring.Groups {
		x.logs.Interrupt(group)
	}

	now := x.opts.Now()
	x.members.SuspectAll(now)
	x.updateView(now)
	wait.Wake(x.hung)
}

// HandOver releases the topics of this leaving router, behind a fence to all receivers.
func (x *Exchange) HandOver() {
	x.begin()
	defer x.commit()
	x.handedOver = true
	x.releasing = true
	x.pipeline.lastActive.Store(x.opts.Now().UnixNano())
}

// CanLeave reports whether a leaving router can stop. All edges and routers must have
// adopted a view without it, nothing may be buffered, and no publish of an edge or a router
// may have arrived for [LeaveDelay]. A router without a successor waits only until the receivers
// have its messages.
func (x *Exchange) CanLeave() bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	now := x.opts.Now()

	if !x.handedOver || x.releasing {
		return false
	}

	hasSuccessor := x.owners.Ring.Hash() != 0
	if !hasSuccessor {
		return !x.fences.Open() || !x.audience.Edges.Interested()
	}

	idle := x.routes.Idle() && x.logs.Idle() && !x.fences.Open()
	quiet := now.Sub(time.Unix(0, x.pipeline.lastActive.Load())) >= LeaveDelay
	return idle && quiet && x.owners.Agreed() && x.audience.Edges.Moved(now)
}
