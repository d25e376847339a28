package exchange

import (
	"time"

	"google.golang.org/protobuf/proto"

	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
	"github.com/skein-mesh/skein/services/router/internal/publish"
)

// Inbound is a stream that a peer opened to this router. Each router sends on the [publish.Link] that it opened, so two streams
// connect a pair. A peer has one current Inbound: the state and the releases of a replaced one are ignored.
type Inbound struct {
	id     string
	origin publish.Origin
}

// LinkUp reports that this router has established its link to a peer. The state of this
// router is sent on the link first. A suspected peer rejoins.
func (x *Exchange) LinkUp(id string, link publish.Link) {
	x.begin()
	defer x.commit()

	x.linkDown(id)
	x.peers.SetLink(id, link, x.opts.Now())
	if x.Histories.reloaded { // the hello of this link may still have had the old rules
		link.Control(rulesOf(x.logs.Rules()))
	}

	// A peer that joins or returns can serve as soon as it has the list of edges, so these reports precede that list.
	x.absence.LinkUp(id, x.opts.Now())
	x.standby.LinkUp(id)
	x.logs.Connected(id)
	if latest := x.Disconnects.Latest.All(x.opts.Now()); len(latest) > 0 {
		link.Control(&meshv1.PeerRequest{Tallies: latest})
	}

	x.audience.Backends.LinkUp(id)
	x.audience.Routers.LinkUp(id)
	x.audience.Edges.LinkUp(id)
	x.owners.LinkUp(id)
	x.routes.LinkUp(id)
}

// LinkDown reports that the link to a peer broke or could not be established. The peer is
// removed from the view until LinkUp. All unacknowledged forwards fail.
func (x *Exchange) LinkDown(id string, link publish.Link) {
	x.begin()
	defer x.commit()

	if p, ok := x.peers[id]; ok && p.Link != link {
		return // a later link has replaced it
	}
	x.linkDown(id)
	x.members.Suspect(id)
}

// linkDown removes the link to a peer, if there is one, without suspecting the peer.
func (x *Exchange) linkDown(id string) {
	if x.peers[id].Link == nil {
		return
	}

	// The peer forgets the subscriptions of this router's backends, which then miss the messages that it orders.
	if x.mayOrder(id) {
		x.audience.Backends.Interrupt()
	}

	x.peers.SetLink(id, nil, time.Time{})
	x.audience.Backends.LinkDown(id)
	x.logs.Transfer.LinkDown(id)
	x.routes.LinkDown(id)
}

// mayOrder reports whether a peer may order messages on which established subscriptions rely. That includes a ready one
// which has returned, but is not in the view yet. Other peers only flood, and [pipeline.flood] protects those messages.
// For what a leaving peer has ordered before, see [fanout.Backends.FollowMembers].
func (x *Exchange) mayOrder(id string) bool {
	returned := x.peers[id].Link != nil && x.members.Router(id).GetState() == meshv1.State_STATE_READY
	return returned || x.owners.Active(id)
}

// Accept adds the stream of a peer that connected to this router. origin receives the
// outcomes of its forwards. If the peer had an earlier stream, Accept returns its origin
// as replaced. Accept rejects a process if a later process with the same id is known.
func (x *Exchange) Accept(hello *meshv1.Hello, origin publish.Origin) (in *Inbound, replaced publish.Origin, err error) {
	x.begin()
	defer x.commit()

	id := hello.GetId()
	latest := max(x.peers[id].Hello.GetIncarnation(), x.members.Router(id).GetIncarnation())
	if hello.GetIncarnation() < latest {
		return nil, nil, ErrEarlierIncarnation
	}

	if old := x.inbound[id]; old != nil {
		replaced = old.origin
	}
	x.inboundDown(id)

	x.inbound[id] = &Inbound{id, origin}
	x.peers.SetInbound(id, hello)
	x.logs.Connected(id)
	return x.inbound[id], replaced, nil
}

// Dismiss removes the stream of a peer.
func (x *Exchange) Dismiss(in *Inbound) {
	x.begin()
	defer x.commit()
	if x.inbound[in.id] == in {
		x.inboundDown(in.id)
	}
}

// inboundDown forgets the stream of a peer, and the state that the peer has sent on it.
func (x *Exchange) inboundDown(id string) {
	// Deliveries for this router's backends may have been lost with the stream.
	if x.inbound[id] != nil && x.mayOrder(id) {
		x.audience.Backends.Interrupt()
	}

	delete(x.inbound, id)
	x.peers.SetInbound(id, nil)
	x.owners.InboundDown(id)
	x.audience.Backends.InboundDown(id)
	x.audience.Routers.InboundDown(id)
	x.logs.Transfer.InboundDown(id)
}

// HandlePeerState handles the state that a peer sends: the subscriptions of its backends,
// its attached edges, lost deliveries, absent routers, its reach of the store, and the
// histories that it hands over.
func (x *Exchange) HandlePeerState(in *Inbound, m *meshv1.PeerRequest) {
	x.begin()
	defer x.commit()
	if x.inbound[in.id] != in {
		return
	}

	if s := m.GetSubscriptions(); s != nil {
		x.audience.Routers.Change(in.id, s)
	}
	// Missed means that the peer has dropped deliveries for the backends here. A cut is the point in its deliveries at
	// which a backend's subscription moves from one router to another.
	if m.GetMissed() {
		x.audience.Backends.Interrupt()
	}
	for _, cut := range m.GetCuts() { // after Missed, which is about the messages before them
		x.audience.Backends.Mark(in.id, cut)
	}

	if m.GetEdges() != nil {
		x.peers.SetEdges(in.id, publish.EdgesOf(m.GetEdges()))
		reports := x.peers[in.id].Reports
		reports.Awaited = publish.AwaitedOf(m.GetEdges())
		x.peers.SetReports(in.id, reports)
	}
	for _, change := range m.GetEdgeChanges() {
		x.peers.ChangeEdge(in.id, change)
	}

	if absence := m.GetAbsence(); absence != nil {
		x.absence.Reported(in.id, absence, x.opts.Now())
	}
	if reach := m.GetStoreReach(); reach != nil {
		x.standby.Reported(in.id, reach)
	}

	// New rules apply last, because the peer may have written the history notes in m under its old ones.
	x.logs.Handle(in.id, m)
	rules := m.GetHello().GetHistories()
	rulesChanged := rules != nil && !proto.Equal(rules, x.peers[in.id].Hello.GetHistories())
	if rulesChanged {
		x.peers.SetHistories(in.id, rules)
		x.logs.PeerReloaded(in.id)
	}
}

// Released reports that the receivers have processed all messages that the peer ordered
// before it adopted view.
func (x *Exchange) Released(in *Inbound, view uint64) {
	x.begin()
	defer x.commit()
	if x.inbound[in.id] == in {
		x.owners.Released(in.id, view)
	}
}
