package fanout

import (
	"maps"
	"slices"

	"github.com/skein-mesh/skein/pkg/channel"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
	"github.com/skein-mesh/skein/services/router/internal/ownership"
	"github.com/skein-mesh/skein/services/router/internal/publish"
)

// Audience is all receivers of the messages that this router orders.
type Audience struct {
	Edges    *Edges
	Backends *Backends
	Routers  *Routers
}

// NewAudience returns an audience without receivers.
func NewAudience(m *ownership.Members, o *ownership.Owners, p publish.Peers) Audience {
	backends := NewBackends(m, o, p)
	return Audience{NewEdges(o, p), backends, NewRouters(p, backends)}
}

// Count has the numbers of receivers of one or more messages.
type Count struct {
	Interests, Floods, Subscriptions     int
	FullEdges, FullRouters, FullBackends int // receivers whose queue was full
}

// Add adds other to c.
func (c *Count) Add(other Count) {
	c.Interests += other.Interests
	c.Floods += other.Floods
	c.Subscriptions += other.Subscriptions
	c.FullEdges += other.FullEdges
	c.FullRouters += other.FullRouters
	c.FullBackends += other.FullBackends
}

// Deliver sends b to the subscribers of its topic. With flood, all edges receive it.
func (a Audience) Deliver(group int, b *meshv1.Broadcast, flood bool) (c Count) {
	if flood {
		c.Floods, c.FullEdges = a.Edges.floodAll(b)
	} else {
		c.Interests, c.Floods, c.FullEdges = a.Edges.deliver(group, b)
	}

	var routers, backends int
	routers, c.FullRouters = a.Routers.Deliver(b)
	backends, c.FullBackends = a.Backends.Deliver(a.Edges.owners.Self, b)
	c.Subscriptions = routers + backends
	return c
}

// Announce sends the latest position of a topic to its subscribers.
func (a Audience) Announce(topic string, at channel.Position) {
	for e := range a.Edges.Interests.Of(topic) {
		e.Announce(topic, at)
	}
	a.Routers.Announce(topic, at)
	a.Backends.Announce(topic, at)
}

// Doubt reports that the history of a topic may have messages that were not delivered. Edges
// do not need this, because they know a position of each topic that they subscribe to.
func (a Audience) Doubt(topic string) {
	a.Routers.Announce(topic, channel.Position{})
	a.Backends.Announce(topic, channel.Position{})
}

// Has reports whether a topic has subscribers, apart from those of a prefix.
func (a Audience) Has(topic string) bool {
	return a.Edges.Interests.Has(topic) || a.Backends.Has(topic) || a.Routers.Has(topic)
}

// Topics returns these topics of a group. A topic can occur more than once.
func (a Audience) Topics(group int) []string {
	topics := a.Edges.Interests.Topics(group)
	topics = slices.AppendSeq(topics, maps.Keys(a.Backends.topics[group]))
	return slices.AppendSeq(topics, maps.Keys(a.Routers.topics[group]))
}

// Interrupt ends the subscriptions of backends that may miss messages of a group, unless the log of
// their topic has these messages.
func (a Audience) Interrupt(group int, logged func(topic string) bool) {
	a.Backends.inGroup(group, reportPossibleLoss(logged, a.Backends.interrupt))

	missed := map[string]bool{}
	a.Routers.inGroup(group, func(f Filter, r *router) {
		if !f.Prefix && logged(f.Name) {
			a.Routers.announce(r, f.Name, channel.Position{})
		} else {
			missed[r.id] = true
		}
	})
	for id := range missed {
		a.Routers.peers.Send(id, &meshv1.PeerRequest{Missed: true})
	}
}
