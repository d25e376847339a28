package uplink

import (
	"slices"
	"time"

	"github.com/skein-mesh/skein/pkg/cluster"
	"github.com/skein-mesh/skein/pkg/ring"
)

// A router acknowledges a message before the edge has it. If their stream breaks, the next one
// continues it. This file fails the topics of a router process when there is no such pair of streams:
// it has ordered messages before the first one, or after the last one. A crash that breaks the stream
// at once does not count, because it loses only the messages of a moment.

// outliveTime is the time within which other routers report that a crash broke a stream.
const outliveTime = time.Second

// tenure is what the edge knows about the topics that a router process orders.
type tenure struct {
	seen     bool      // it has reported a view
	ring     ring.Ring // of its last view on a stream that has ended
	outlived bool      // it may have ordered messages after that stream
}

// failOwned fails the topics that a router owns in a view. why follows its id in the log.
func (c *core) failOwned(id string, view ring.Ring, why string, fx *effects) {
	if view.Has(id) && c.topics.count > len(c.pending) { // joins that still wait have missed nothing
		fx.fail(id+why, func(topic string) bool { return view.Owner(topic) == id })
	}
}

// beginTenure follows the first view of a stream. A router that joins as planned owns nothing yet.
func (c *core) beginTenure(p *routerStream, fx *effects) {
	if earlier := p.replaced; earlier != nil {
		c.endTenure(p.id, earlier, fx)
	}
	if !p.inbox.seen {
		c.failOwned(p.id, p.view.ring, " was ready before this edge connected", fx)
	}
	p.inbox.seen, p.inbox.outlived = true, false
}

// interruptTenure follows the end of a stream. A router that has lost others orders their topics, too.
func (c *core) interruptTenure(p *routerStream, fx *effects) {
	if other := c.streams[p.id]; p.seed || other != nil && other.inbox == p.inbox {
		return
	}
	separated := slices.ContainsFunc(c.adopted.ring.Members(), func(m ring.Member) bool { return m.ID != p.id && !p.view.ring.Has(m.ID) })
	p.inbox.ring, p.inbox.outlived = p.view.ring, p.unresponsive || separated
	if c.inboxes[p.id] != p.inbox {
		c.endTenure(p.id, p.inbox, fx)
	}
}

// watchTenures notes the routers that run without a stream, and gives up those that can no longer
// continue it.
func (c *core) watchTenures(fx *effects) {
	for id, b := range c.inboxes {
		if c.streams[id] != nil {
			continue
		}
		away := c.now.Sub(b.used)
		b.outlived = b.outlived || slices.ContainsFunc(c.adopted.members, func(m member) bool {
			return m.ID == id && m.Incarnation == b.incarnation && (m.State == cluster.StateLeaving || m.State == cluster.StateReady && away >= outliveTime)
		})
		if away >= keepInbox {
			c.endTenure(id, b, fx)
			delete(c.inboxes, id)
		}
	}
}

func (c *core) endTenure(id string, b *inbox, fx *effects) {
	if b.outlived {
		b.outlived = false
		c.failOwned(id, b.ring, " kept running after its stream ended", fx)
	}
}
