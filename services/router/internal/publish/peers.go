package publish

import (
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/skein-mesh/skein/pkg/ring"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
)

// Link is the stream that this router opened to a peer. Its methods are called with a lock of the exchange held, and
// must only queue. Forward and Deliver return false if the queue is full, and Control never fails.
type Link interface {
	Forward(p *meshv1.Publish) bool
	Deliver(b *meshv1.Broadcast) bool
	Control(m *meshv1.PeerRequest)
}

// Peer is another router.
type Peer struct {
	Link   Link      // nil while disconnected
	Linked time.Time // when Link was established

	Hello *meshv1.Hello // of the stream that the peer opened; nil while disconnected
	Edges Edges         // that it has reported on this stream; nil before that
	// Reports are its other reports on this stream.
	Reports Reports
}

// Reports is what a peer has last reported about itself.
type Reports struct {
	Awaited    Edges         // those for which a joining router waits
	StoreReach uint32        // percent of the primaries of the history store that respond to it
	Absent     []ring.Member // the routers because of which it runs rounds of refetches
	Serving    []ring.Member // those of them that have shown a sign of clients
}

// Edges has the incarnations of the edges of one router by their ids.
type Edges map[string]uint64

// EdgesOf converts the report of a router.
func EdgesOf(m *meshv1.AttachedEdges) Edges {
	edges := Edges{}
	for _, hello := range m.GetEdges() {
		edges[hello.GetId()] = hello.GetIncarnation()
	}
	return edges
}

// AwaitedOf returns the edges of a report for which a joining router waits.
func AwaitedOf(m *meshv1.AttachedEdges) Edges {
	return EdgesOf(&meshv1.AttachedEdges{Edges: m.GetAwaited().GetEdges()})
}

// Set adds the edge of a change, or removes its id.
func (e Edges) Set(change *meshv1.EdgeChange, listed bool) {
	if listed {
		e[change.GetId()] = change.GetIncarnation()
	} else {
		delete(e, change.GetId())
	}
}

// Cover reports whether e has each edge of other, or a later process with its id.
func (e Edges) Cover(other Edges) bool {
	for id, incarnation := range other {
		if has, ok := e[id]; !ok || has < incarnation {
			return false
		}
	}
	return true
}

// Peers has the other routers with at least one stream, by their ids. Each router sends on the
// link that it opened, so two streams connect a pair.
type Peers map[string]Peer

// SetLink replaces the link to a peer. nil removes it.
func (s Peers) SetLink(id string, link Link, now time.Time) {
	p := s[id]
	p.Link, p.Linked = link, now
	s.put(id, p)
}

// SetInbound replaces the stream of a peer. nil removes it.
func (s Peers) SetInbound(id string, hello *meshv1.Hello) {
	p := s[id]
	p.Hello = hello
	p.Edges = nil
	p.Reports = Reports{}
	s.put(id, p)
}

// SetHistories records the rules of a peer that has reloaded them.
func (s Peers) SetHistories(id string, rules *meshv1.HistoryRules) {
	p := s[id]
	p.Hello = proto.CloneOf(p.Hello)
	p.Hello.Histories = rules
	s.put(id, p)
}

// SetEdges records the edges that a peer reports.
func (s Peers) SetEdges(id string, edges Edges) {
	p := s[id]
	p.Edges = edges
	s.put(id, p)
}

// ChangeEdge updates the edges that a peer has listed.
func (s Peers) ChangeEdge(id string, change *meshv1.EdgeChange) {
	if p := s[id]; p.Edges != nil {
		p.Edges.Set(change, change.GetAttached())
		p.Reports.Awaited.Set(change, change.GetAwaited())
	}
}

// SetReports records what a peer reports about itself.
func (s Peers) SetReports(id string, reports Reports) {
	p := s[id]
	p.Reports = reports
	s.put(id, p)
}

func (s Peers) put(id string, p Peer) {
	s[id] = p
	if p.Link == nil && p.Hello == nil {
		delete(s, id)
	}
}

// Send sends a message to a peer if it is linked.
func (s Peers) Send(id string, m *meshv1.PeerRequest) {
	if link := s[id].Link; link != nil {
		link.Control(m)
	}
}

// SendAll sends a message to all linked peers.
func (s Peers) SendAll(m *meshv1.PeerRequest) {
	for id := range s {
		s.Send(id, m)
	}
}
