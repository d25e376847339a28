package fanout

import meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"

// Each router tells its peers which edges it has. A link begins with the whole list, and then carries the changes.
// With a list for each change, a restart of all edges would cost the square of their number on every link.

// LinkUp reports the attached edges over a new link.
func (es *Edges) LinkUp(id string) { es.peers.Send(id, es.list()) }

// changed reports the state of the edge with the id of e, which may have been replaced or detached.
func (es *Edges) changed(e *Edge) {
	change := &meshv1.EdgeChange{Id: e.Hello.GetId()}
	if current := es.byID[change.GetId()]; current != nil {
		change.Incarnation = current.Hello.GetIncarnation()
		change.Attached = !current.Away
		change.Awaited = current.awaited()
	}
	es.attached.Set(change, change.GetAttached())

	message := &meshv1.PeerRequest{EdgeChanges: []*meshv1.EdgeChange{change}}
	for _, peer := range es.peers {
		if peer.Link != nil {
			peer.Link.Control(message)
		}
	}
}

func (es *Edges) list() *meshv1.PeerRequest {
	list := &meshv1.AttachedEdges{Awaited: &meshv1.AwaitedEdges{}}
	for _, e := range es.All() {
		if e.awaited() {
			list.Awaited.Edges = append(list.Awaited.Edges, e.Hello)
		}
		if !e.Away {
			list.Edges = append(list.Edges, e.Hello)
		}
	}
	return &meshv1.PeerRequest{Edges: list}
}
