package fanout

import (
	"time"

	"github.com/skein-mesh/skein/pkg/ring"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
	"github.com/skein-mesh/skein/services/router/internal/publish"
)

// HandOverTime is the time for which interest from a leaving router is valid, until the edge
// registers it itself.
const HandOverTime = 400 * time.Millisecond

// maxNames is the maximum number of topics or prefixes in one message.
const maxNames = 5000

// HandOver sends the interest entries of a leaving router to the new owners, so that they
// need not flood its edges. That is only necessary with an edge or a new owner of an earlier
// release, between which a flood has all topics instead of those that move.
type HandOver struct {
	edges   *Edges
	views   uint64 // number of adopted views at the start
	group   int    // the next one
	parcels map[destination]*parcel
}

type destination struct {
	of *announcement
	to string
}

// parcel has the topics for one destination that were not sent yet.
type parcel struct {
	link   publish.Link
	topics []string
	parts  uint32 // number of messages that were sent
}

// HandOver begins to hand over the entries of the edges that were synced before this router
// left the view.
func (es *Edges) HandOver() *HandOver {
	o := es.owners
	h := &HandOver{edges: es, views: o.Views, parcels: map[destination]*parcel{}}
	for _, e := range es.byID {
		for id, p := range es.peers {
			possible := o.Gone == o.Self && e.registered(o.Before) && o.Ring.Has(id) && p.Link != nil
			if !possible {
				continue
			}

			earlierRelease := !e.interests.selfContained() || !p.Hello.GetKeepsInterests()
			if earlierRelease {
				h.parcels[destination{e.interests, id}] = &parcel{link: p.Link}
			}
		}
	}
	return h
}

// Step hands over one group, and reports whether there are more. Another view ends the
// hand-over.
func (h *HandOver) Step() (more bool) {
	o := h.edges.owners
	if o.Views != h.views || len(h.parcels) == 0 {
		return false
	}

	for topic, list := range h.edges.Interests.groups[h.group] {
		if o.Before.Owner(topic) != o.Self {
			continue
		}
		for _, a := range *list {
			d := destination{a, o.Ring.Owner(topic)}
			if p := h.parcels[d]; p != nil {
				p.topics = append(p.topics, topic)
				if len(p.topics) == maxNames {
					h.send(d, false)
				}
			}
		}
	}

	h.group++
	if h.group < ring.Groups {
		return true
	}

	for d := range h.parcels {
		h.send(d, true)
	}
	return false
}

// send gives up a destination whose link or announcement has changed, because entries may be
// missing.
func (h *HandOver) send(d destination, complete bool) {
	p, hello := h.parcels[d], d.of.edge.Hello
	if !d.of.current() || !d.of.complete || h.edges.peers[d.to].Link != p.link {
		delete(h.parcels, d)
		return
	}

	p.parts++
	p.link.Control(&meshv1.PeerRequest{Interests: []*meshv1.TransferredInterests{{
		Edge: hello.GetId(), Incarnation: hello.GetIncarnation(), View: h.edges.owners.Ring.Hash(),
		Topics: p.topics, Complete: complete, Part: p.parts,
	}}})
	p.topics = nil
}

// handed describes the interest entries of one edge that a leaving router handed over.
type handed struct {
	interests *announcement // to which they were added; nil if entries were lost or have expired
	view      uint64        // for which they are valid
	parts     uint32        // number of messages that were received
	complete  bool
	until     time.Time
}

// TakeOver adds interest entries that a peer hands over.
func (es *Edges) TakeOver(from string, m *meshv1.TransferredInterests, now time.Time) {
	e := es.byID[m.GetEdge()]
	if e == nil || e.interests == nil || e.interests.selfContained() || e.Hello.GetIncarnation() != m.GetIncarnation() {
		return
	}

	h := e.handed[from]
	if h == nil || h.view != m.GetView() {
		h = &handed{interests: e.interests, view: m.GetView()}
		e.handed[from] = h
	}

	h.parts++
	if h.interests != e.interests || h.parts != m.GetPart() {
		h.interests = nil // entries are missing: they were sent earlier, or belonged to the previous announcement
		return
	}

	for _, topic := range m.GetTopics() {
		es.Interests.Add(topic, e)
	}
	h.complete, h.until = m.GetComplete(), now.Add(HandOverTime)
}

// InboundDown ends the validity of the entries that a peer has handed over.
func (es *Edges) InboundDown(id string) {
	for _, e := range es.byID {
		delete(e.handed, id)
	}
}

// expireHanded reports whether any entries that were handed over are still valid.
func (e *Edge) expireHanded(now time.Time) (valid bool) {
	for _, h := range e.handed {
		if !now.Before(h.until) {
			h.interests = nil
		}
		valid = valid || h.interests != nil
	}
	return valid
}
