package fanout

import (
	"maps"
	"slices"
	"sync/atomic"

	"github.com/skein-mesh/skein/pkg/channel"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
	"github.com/skein-mesh/skein/services/router/internal/publish"
)

// Routers has the filters of the backends at other routers.
type Routers struct {
	index[*router]

	peers publish.Peers
	local *Backends
	byID  map[string]*router
}

// router is a peer with the filters of its backends. If a delivery to it is lost, it is sent Missed, and interrupts
// its subscriptions.
type router struct {
	id            string
	filters       map[Filter]bool
	listed        bool        // all its filters have arrived; only the last message of the list has a seq
	dropsReported atomic.Bool // it was sent Missed because of a full queue, and no delivery was queued since
	unsent        atomic.Bool // deliveries were dropped because there was no link to it
}

// NewRouters returns an empty set. Its fences use the acknowledgements of local.
func NewRouters(p publish.Peers, local *Backends) *Routers {
	return &Routers{peers: p, local: local, byID: map[string]*router{}}
}

// Change applies a change to the filters of a peer.
func (rs *Routers) Change(id string, m *meshv1.Subscriptions) {
	if !m.GetChange() || rs.byID[id] == nil {
		rs.InboundDown(id)
		rs.byID[id] = &router{id: id, filters: map[Filter]bool{}}
	}
	r := rs.byID[id]
	r.listed = r.listed || m.GetSeq() != 0

	for _, f := range filters(m.GetTopics(), m.GetPrefixes()) {
		if !r.filters[f] {
			r.filters[f] = true
			rs.add(f, r)
		}
	}
	for _, f := range filters(m.GetRemovedTopics(), m.GetRemovedPrefixes()) {
		delete(r.filters, f)
		rs.remove(f, r)
	}
}

func filters(topics, prefixes []string) (list []Filter) {
	for i, name := range slices.Concat(topics, prefixes) {
		list = append(list, Filter{Name: name, Prefix: i >= len(topics)})
	}
	return list
}

// InboundDown removes the filters of a peer.
func (rs *Routers) InboundDown(id string) {
	if r := rs.byID[id]; r != nil {
		for f := range r.filters {
			rs.remove(f, r)
		}
		delete(rs.byID, id)
	}
}

// LinkUp reports the deliveries that found no link, and prepares the report of the first one that the new link drops.
// A peer usually notices such a loss because a link ends, but this router may have become ready without any link to it.
func (rs *Routers) LinkUp(id string) {
	r := rs.byID[id]
	if r == nil {
		return
	}

	r.dropsReported.Store(false)
	if r.unsent.Swap(false) {
		rs.peers.Send(id, &meshv1.PeerRequest{Missed: true})
	}
}

// Matching appends the id of each router that subscribes to a topic.
func (rs *Routers) Matching(ids []string, topic string) []string {
	rs.match(topic, func(r *router) {
		if !slices.Contains(ids, r.id) {
			ids = append(ids, r.id)
		}
	})
	return ids
}

// Deliver sends b once to each router that subscribes to its topic.
func (rs *Routers) Deliver(b *meshv1.Broadcast) (receivers, dropped int) {
	if rs.size == 0 {
		return 0, 0
	}

	for _, id := range rs.Matching(make([]string, 0, 8), b.GetTopic()) {
		if link := rs.peers[id].Link; link != nil {
			receivers++
			dropped += rs.byID[id].deliver(link, b)
		} else {
			rs.byID[id].unsent.Store(true)
		}
	}
	return receivers, dropped
}

// Announce sends a position to these routers, see [Sink.Announce].
func (rs *Routers) Announce(topic string, at channel.Position) {
	for _, id := range rs.Matching(nil, topic) {
		rs.announce(rs.byID[id], topic, at)
	}
}

func (rs *Routers) announce(r *router, topic string, at channel.Position) {
	if link := rs.peers[r.id].Link; link != nil {
		r.deliver(link, head(topic, at))
	}
}

func (r *router) deliver(link publish.Link, b *meshv1.Broadcast) (dropped int) {
	queued := link.Deliver(b)
	if queued {
		r.dropsReported.Store(false)
		return 0
	}

	reported := r.dropsReported.Swap(true)
	if !reported { // once per series of drops
		link.Control(&meshv1.PeerRequest{Missed: true})
	}
	return 1
}

// Fence implements [ownership.Receivers]. A peer acknowledges a change of subscriptions after
// all earlier messages, so an empty change works as a fence.
func (rs *Routers) Fence() (returned func() bool) {
	owing := map[string]publish.Link{}
	for id, r := range rs.byID {
		if link := rs.peers[id].Link; link != nil && len(r.filters) > 0 {
			owing[id] = link
		}
	}

	if len(owing) > 0 {
		rs.local.change(&meshv1.Subscriptions{})
	}

	seq := rs.local.seq
	return func() bool {
		maps.DeleteFunc(owing, func(id string, link publish.Link) bool {
			return rs.peers[id].Link != link || rs.local.acked[id] >= seq
		})
		return len(owing) == 0
	}
}
