package uplink

import (
	"slices"
	"time"

	"github.com/skein-mesh/skein/pkg/cluster"
	"github.com/skein-mesh/skein/pkg/ring"
)

// A router acknowledges a message before the edge has it. If their stream breaks, the next one
// continues it. This file fails the topics of a router process when there is no such pair of streams:
// it has ordered messages before the first one, or may have some left after the last one.

const (
	// outliveTime is the time within which other routers report that a crash broke a stream.
	outliveTime = time.Second
	// continueTime is the time in which a router that still runs accepts the next stream.
	continueTime = 4 * time.Second
	// backlogTime replaces it if nothing shows that the router has exited, because it may be slow too. With the
	// spread of the rejoins, it stays below 15 s.
	backlogTime = 9 * time.Second
)

// remainder is what a router may still have for this edge after their stream has ended.
type remainder int

const (
	// nothing needs a notice: the edge was keeping up, so a crash has lost only the messages of a moment.
	nothing remainder = iota
	// unknown is the remainder of a router that fell silent, or kept running. It delivers that when it returns, so
	// the edge waits for as long as that is possible.
	unknown
	// backlog is the remainder if the edge was behind. It waits for at most [backlogTime].
	backlog
	// settled is final: the clients have had their notice, or the edge has received the view in which the router
	// leaves. That view follows its last message, so it is the router's word that it has delivered everything.
	settled
)

// tenure is what the edge knows about the topics that a router process orders.
type tenure struct {
	seen bool // it has reported a view
	open int  // regular streams between their hello and their end, which may be repeating a backlog

	// These fields describe the time since the last stream ended.
	ended     time.Time
	waited    time.Duration // since then, without the pauses of this process
	ring      ring.Ring     // of its last view on that stream
	remainder remainder
	exits     bool // others have listed it as leaving, or its port is closed
}

func (t *tenure) raise(r remainder) { t.remainder = max(t.remainder, r) }

// stateOf returns the state of a router process among members, or "" if they lack it.
func stateOf(members []member, id string, incarnation uint64) cluster.State {
	for _, m := range members {
		if m.ID == id && m.Incarnation == incarnation {
			return m.State
		}
	}
	return ""
}

// failOwned fails the topics that a router owns in a view. why follows its id in the log.
func (c *core) failOwned(id string, view ring.Ring, why string, fx *effects) {
	if view.Has(id) && c.topics.count > len(c.pending) { // joins that still wait have missed nothing
		fx.fail(id+why, func(topic string) bool { return view.Owner(topic) == id })
	}
}

// including returns a view as if a router were ready in it.
func including(view ring.Ring, id string) ring.Ring {
	if view.Has(id) {
		return view
	}
	return ring.New(append(slices.Clone(view.Members()), ring.Member{ID: id})...)
}

// beginTenure follows the first view of a stream. A router that joins as planned owns nothing yet.
func (c *core) beginTenure(p *routerStream, fx *effects) {
	if !p.inbox.seen {
		c.failOwned(p.id, p.view.ring, " was ready before this edge connected", fx)
	}
	p.lag = lag{heard: c.now, behind: p.inbox.remainder == backlog}
	p.inbox.seen = true
	p.inbox.remainder = nothing
	p.inbox.exits = false
}

// noteLateOwners follows a view that has arrived late. A router that has become ready in it may end before this
// edge has heard that from the router itself.
func (c *core) noteLateOwners(before, after ring.Ring) {
	for _, m := range after.Members() {
		if before.Has(m.ID) {
			continue
		}
		if p := c.streams[m.ID]; p != nil {
			p.lag.behind = p.lag.behind || p.lag.silent(c.now)
			continue
		}

		b := c.inboxes[m.ID]
		if b == nil || b.incarnation < m.Incarnation {
			if b != nil {
				c.replaced[m.ID] = b
			}
			b = &inbox{incarnation: m.Incarnation, used: c.now}
			c.inboxes[m.ID] = b
		}
		if !b.seen {
			b.ended = c.now
			b.ring = after
		}
		b.waited = 0
		b.raise(backlog)
	}
}

// interruptTenure follows the end of a stream.
func (c *core) interruptTenure(p *routerStream, fx *effects) {
	if other := c.streams[p.id]; p.seed || other != nil && other.inbox == p.inbox {
		return
	}

	p.inbox.ended = c.now
	p.inbox.waited = 0
	p.inbox.ring = p.view.ring
	p.inbox.remainder = c.remainderOf(p)
	if c.inboxes[p.id] != p.inbox {
		c.endTenure(p.id, p.inbox, fx)
	}
}

func (c *core) remainderOf(p *routerStream) remainder {
	// A router that has lost others orders their topics, too.
	separated := slices.ContainsFunc(c.adopted.ring.Members(), func(m ring.Member) bool {
		return m.ID != p.id && !p.view.ring.Has(m.ID)
	})

	switch {
	case stateOf(p.view.members, p.id, p.incarnation) == cluster.StateLeaving:
		return settled
	case p.lag.behind || p.dismissed:
		return backlog
	case p.view.ring.Has(p.id) && (separated || c.mayHaveStalled(p)):
		return unknown
	}
	return nothing
}

// portClosed records that the machine of a router has refused or closed a connection.
func (c *core) portClosed(id string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if b := c.inboxes[id]; b != nil && c.streams[id] == nil {
		b.exits = true
	}
}

// watchTenures notes the routers that run without a stream, and gives up those that will not continue it.
func (c *core) watchTenures(fx *effects) {
	for id, b := range c.replaced {
		c.endTenure(id, b, fx)
	}
	clear(c.replaced)

	for id, b := range c.inboxes {
		if c.streams[id] != nil {
			continue
		}
		if c.now.Sub(b.used) >= keepInbox {
			c.endTenure(id, b, fx)
			delete(c.inboxes, id)
			continue
		}

		c.followReports(id, b)
		exited := b.exits && stateOf(c.known, id, b.incarnation) == ""
		b.waited += SweepInterval
		overdue := exited && c.now.Sub(b.ended) >= continueTime || b.remainder == backlog && b.waited >= backlogTime
		if overdue && b.open == 0 {
			c.endTenure(id, b, fx)
		}
	}
}

// followReports records what the other routers say about one that has no stream.
func (c *core) followReports(id string, b *inbox) {
	state := stateOf(c.adopted.members, id, b.incarnation)
	leaves := state == cluster.StateLeaving
	outlives := state == cluster.StateReady && c.now.Sub(b.ended) >= c.untilAgreed(id, outliveTime)
	if leaves || outlives {
		b.raise(unknown)
	}
	b.exits = b.exits || leaves
}

// endTenure fails the topics of which a router may have messages left. The edge can have missed its last views too,
// in which it became ready or took over further topics.
func (c *core) endTenure(id string, b *inbox, fx *effects) {
	if b.ended.IsZero() || b.remainder == nothing || b.remainder == settled {
		return
	}
	why := " kept running after its stream ended"
	if b.remainder == backlog {
		why = " ended while this edge was behind"
	}

	b.remainder = settled
	c.failOwned(id, including(b.ring, id), why, fx)
	c.failOwned(id, including(c.adopted.ring, id), why, fx)
}
