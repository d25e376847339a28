package exchange

import (
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
	"github.com/skein-mesh/skein/services/router/internal/topiclog"
)

// A site is a set of routers that reach each other. Bridges connect sites. The owner of a
// topic sends each publish of its site to the other sites, and orders the publishes that
// arrive from there like all others.

// Bridge exchanges publishes with the other sites. Its methods are called with a lock of
// the exchange held and must only queue.
type Bridge interface {
	topiclog.Sites

	// Admits returns false if the bridge is congested, and the topic of b is a cause.
	Admits(b *meshv1.Broadcast) bool
	// Send sends a publish, which does not change any more. Publishes of one topic belong to
	// the same group, and keep their order.
	Send(group int, p *meshv1.Publish)
	// Refused reports that a publish of another site was refused here, so that the histories of its group have a gap.
	Refused(group int)
}

// OwnedLately reports whether this router owns a topic, or did so in the last five seconds.
func (x *Exchange) OwnedLately(topic string) bool {
	x.mu.RLock()
	defer x.mu.RUnlock()
	return x.owners.OwnedLately(topic, x.opts.Now())
}

// SiteInterrupted reports that publishes of other sites may be lost. Subscribers with a cursor refetch
// their state, clients of topics without a history join again, and backends subscribe again.
func (x *Exchange) SiteInterrupted(group int) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.logs.Interrupt(group)
	x.audience.Edges.Interrupt(group, x.logs.Has)
	x.audience.Interrupt(group, x.logs.Stored)
}
