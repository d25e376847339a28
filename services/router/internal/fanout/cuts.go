package fanout

import (
	"errors"
	"maps"
	"slices"
	"time"

	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
	"github.com/skein-mesh/skein/services/router/internal/ownership"
	"github.com/skein-mesh/skein/services/router/internal/publish"
)

// ErrOtherRouters is the error of [Gate.CloseAt].
var ErrOtherRouters = errors.New("the two routers are not connected to the same routers yet")

// cutMemory is the least time for which a router remembers that it has passed a cut on.
const cutMemory = time.Minute

// Cuts divides messages exactly between two routers that have the same subscription.
//
// A cut is a marker that every router puts on all its links at one moment. The old subscription takes
// what a router has delivered before its marker, and the new one takes the rest, so neither has to
// remember messages. A router sends its marker as soon as it receives that of another router, as in a
// Chandy-Lamport snapshot. The marker therefore reaches the next owner of a topic before the release
// of the topic, and no later message of a topic can be before the cut when an earlier one is after it.
type Cuts struct {
	// Lock calls a function while the exchange delivers nothing. The methods of a gate need it.
	Lock func(func())

	members *ownership.Members
	owners  *ownership.Owners
	peers   publish.Peers

	open          map[uint64]*cut // the unfinished cuts, for which a gate of this router waits
	recent, older map[uint64]bool // cuts for which this router has sent its marker
	rotated       time.Time       // when recent became older
}

// cut waits for the markers of other routers.
type cut struct {
	gate    *Gate
	waiting map[string]bool // the routers whose markers have not arrived
	closed  chan struct{}   // is closed with the last marker if the sink ends at this cut; nil if it begins there
}

// opens reports whether the gate opens at this cut. Otherwise it closes there.
func (c *cut) opens() bool { return c.closed == nil }

func newCuts(m *ownership.Members, o *ownership.Owners, p publish.Peers) *Cuts {
	return &Cuts{members: m, owners: o, peers: p, open: map[uint64]*cut{}, recent: map[uint64]bool{}}
}

// Mark handles the marker of a router, which precedes its further deliveries.
func (cs *Cuts) Mark(from string, id uint64) {
	if !cs.recent[id] && !cs.older[id] {
		cs.remember(id)
		cs.peers.SendAll(&meshv1.PeerRequest{Cuts: []uint64{id}})
		cs.pass(id, cs.owners.Self)
	}
	cs.pass(id, from)
}

func (cs *Cuts) remember(id uint64) {
	if now := cs.members.Now(); now.Sub(cs.rotated) >= cutMemory {
		cs.recent, cs.older, cs.rotated = map[uint64]bool{}, cs.recent, now
	}
	cs.recent[id] = true
}

// InboundDown stops waiting for a router. If it had more to deliver, the subscriptions are interrupted.
func (cs *Cuts) InboundDown(from string) {
	for id := range cs.open {
		cs.pass(id, from)
	}
}

// pass records that the further messages of a router are after a cut, and finishes the cut with the last router.
func (cs *Cuts) pass(id uint64, from string) {
	c := cs.open[id]
	if c == nil || !c.waiting[from] {
		return
	}

	delete(c.waiting, from)
	if c.opens() {
		delete(c.gate.beforeOpen, from)
	} else {
		delete(c.gate.beforeClose, from)
	}

	if len(c.waiting) > 0 {
		return
	}
	delete(cs.open, id)
	if !c.opens() {
		c.gate.Shut = true
		close(c.closed)
	}
}

// routers returns this router and the connected ones that order messages or may begin to.
func (cs *Cuts) routers() []string {
	ids := []string{cs.owners.Self}
	for id := range cs.peers {
		state := cs.members.Router(id).GetState()
		serves := state == meshv1.State_STATE_READY || state == meshv1.State_STATE_JOINING || cs.owners.Active(id)
		if serves && cs.connected(id) {
			ids = append(ids, id)
		}
	}
	slices.Sort(ids)
	return ids
}

// leaving returns the connected routers that have released their topics. They still flood the publishes of peers that
// have not heard of their stop, so a cut needs their markers too.
//
// Both ends of a cut need not agree on them, because a leaving router accepts no new link once it has nothing to flood.
func (cs *Cuts) leaving(routers []string) (ids []string) {
	for id, state := range cs.members.Others() {
		hasReleased := state == meshv1.State_STATE_LEAVING && !slices.Contains(routers, id)
		if hasReleased && cs.connected(id) {
			ids = append(ids, id)
		}
	}
	return ids
}

func (cs *Cuts) connected(id string) bool {
	return cs.peers[id].Link != nil && cs.peers[id].Edges != nil
}

// Gate selects the routers whose messages a sink receives. The zero value admits all. Its exported methods
// need a subscription of the sink, and must be called without a lock of the exchange.
type Gate struct {
	// Shut admits nothing. Set it before subscribing, if the sink is to begin at a cut.
	Shut bool

	cuts        *Cuts
	sink        Sink
	beforeOpen  map[string]bool // routers that are still before the cut at which the sink begins
	beforeClose map[string]bool // routers that are still before the cut at which it ends; nil without one
}

func (g *Gate) admits(from string) bool {
	begun := !g.Shut && !g.beforeOpen[from]
	ended := g.beforeClose != nil && !g.beforeClose[from]
	return begun && !ended
}

// OpenAt opens the gate at a cut, instead of any earlier one. It returns the routers whose markers it
// waits for, with the leaving ones apart. Other routers connect later, so their messages are after the cut.
func (g *Gate) OpenAt(id uint64) (routers, leaving []string) {
	cs := g.cuts
	cs.Lock(func() {
		g.forget()

		// An earlier cut that never began still admitted the routers that connected after its OpenAt. Their messages
		// are before this cut, so they belong to the old subscription.
		g.sink.Discard()

		routers = cs.routers()
		leaving = cs.leaving(routers)

		all := slices.Concat(routers, leaving)
		g.Shut, g.beforeOpen = false, setOf(all)
		cs.open[id] = &cut{gate: g, waiting: setOf(all)}
	})
	return routers, leaving
}

// CloseAt begins a cut that a gate at another router expects from these routers. The channel is closed
// when the sink has received all messages before the cut.
func (g *Gate) CloseAt(id uint64, routers, leaving []string) (closed <-chan struct{}, err error) {
	cs := g.cuts
	cs.Lock(func() {
		if !slices.Equal(routers, cs.routers()) {
			err = ErrOtherRouters
			return
		}

		isGone := func(router string) bool { return !cs.connected(router) }
		stillHere := slices.DeleteFunc(slices.Clone(leaving), isGone)
		closed = g.close(id, slices.Concat(routers, stillHere))
	})
	return closed, err
}

// close ends the gate at the markers of these routers.
func (g *Gate) close(id uint64, routers []string) (closed <-chan struct{}) {
	cs := g.cuts
	g.beforeClose = setOf(routers)

	// The other gate may not know a leaving router, which is then missing from routers. This gate admits its messages
	// until it shuts, because a duplicate is better than a loss, but does not wait for its marker.
	for router, state := range cs.members.Others() {
		if state == meshv1.State_STATE_LEAVING {
			g.beforeClose[router] = true
		}
	}

	c := &cut{gate: g, waiting: setOf(routers), closed: make(chan struct{})}
	cs.open[id] = c
	cs.Mark(cs.owners.Self, id)
	return c.closed
}

// forget stops waiting for cuts.
func (g *Gate) forget() {
	maps.DeleteFunc(g.cuts.open, func(_ uint64, c *cut) bool { return c.gate == g })
}

func setOf(ids []string) map[string]bool {
	set := make(map[string]bool, len(ids))
	for _, id := range ids {
		set[id] = true
	}
	return set
}
