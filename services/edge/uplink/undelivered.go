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
	// remainderNone needs a notice: the edge was keeping up, so a crash has lost only the messages of a moment.
	remainderNone remainder = iota
	// remainderUnknown is the remainder of a router that fell silent, or kept running. It delivers that when it returns, so
	// the edge waits for as long as that is possible.
	remainderUnknown
	// remainderBacklog is the remainder if the edge was behind. It waits for at most [backlogTime].
	remainderBacklog
	// remainderSettled is final: the clients have had their notice, or the edge has received the view in which the router
	// leaves. That view follows its last message, so it is the router's word that it has delivered everything.
	remainderSettled
)

// tenure is what the edge knows about the topics that a router process orders.
type tenure struct {
	seen        bool // it has reported a view
	openStreams int  // regular streams between their hello and their end, which may be repeating a backlog

	// These fields describe the time since the last stream ended.
	ended     time.Time
	waited    time.Duration // since then, without the pauses of this process
	ring      ring.Ring     // of its last view on that stream
	remainder remainder
	exiting   bool // others have listed it as leaving, or its port is closed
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
	hasConfirmedTopics := c.topics.count > len(c.pending) // joins that still wait have missed nothing
	if view.Has(id) && hasConfirmedTopics {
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
func (c *core) beginTenure(stream *routerStream, fx *effects) {
	if !stream.inbox.seen {
		c.failOwned(stream.id, stream.view.ring, " was ready before this edge connected", fx)
	}
	stream.lag = lag{lastHeard: c.now, behind: stream.inbox.remainder == remainderBacklog}
	stream.inbox.seen = true
	stream.inbox.remainder = remainderNone
	stream.inbox.exiting = false
}

// noteLateOwners follows a view that has arrived late. A router that has become ready in it may end before this
// edge has heard that from the router itself.
func (c *core) noteLateOwners(before, after ring.Ring) {
	for _, m := range after.Members() {
		if before.Has(m.ID) {
			continue
		}
		if stream := c.streams[m.ID]; stream != nil {
			stream.lag.behind = stream.lag.late(c.now)
			continue
		}

		in := c.inboxes[m.ID]
		if in == nil || in.incarnation < m.Incarnation {
			if in != nil {
				c.replaced[m.ID] = in
			}
			in = &inbox{incarnation: m.Incarnation, used: c.now}
			c.inboxes[m.ID] = in
		}
		if !in.seen {
			in.ended = c.now
			in.ring = after
		}
		in.waited = 0
		in.raise(remainderBacklog)
	}
}

// interruptTenure follows the end of a stream.
func (c *core) interruptTenure(stream *routerStream, fx *effects) {
	other := c.streams[stream.id]
	continued := other != nil && other.inbox == stream.inbox
	if stream.bootstrap || continued {
		return
	}

	stream.inbox.ended = c.now
	stream.inbox.waited = 0
	stream.inbox.ring = stream.view.ring
	stream.inbox.remainder = c.remainderOf(stream)
	if c.inboxes[stream.id] != stream.inbox {
		c.endTenure(stream.id, stream.inbox, fx)
	}
}

func (c *core) remainderOf(stream *routerStream) remainder {
	// A router that has lost others orders their topics, too.
	separated := slices.ContainsFunc(c.adopted.ring.Members(), func(m ring.Member) bool {
		return m.ID != stream.id && !stream.view.ring.Has(m.ID)
	})

	switch {
	case stateOf(stream.view.members, stream.id, stream.incarnation) == cluster.StateLeaving:
		return remainderSettled
	case stream.lag.behind || stream.dismissed:
		return remainderBacklog
	case !stream.view.ring.Has(stream.id):
		return remainderNone
	case separated || c.mayHaveStalled(stream):
		return remainderUnknown
	}
	return remainderNone
}

// notePortClosed records that the machine of a router has refused or closed a connection.
func (c *core) notePortClosed(id string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if in := c.inboxes[id]; in != nil && c.streams[id] == nil {
		in.exiting = true
	}
}

// watchTenures notes the routers that run without a stream, and gives up those that will not continue it.
func (c *core) watchTenures(fx *effects) {
	for id, in := range c.replaced {
		c.endTenure(id, in, fx)
	}
	clear(c.replaced)

	for id, in := range c.inboxes {
		if c.streams[id] != nil {
			continue
		}
		if c.now.Sub(in.used) >= inboxLifetime {
			c.endTenure(id, in, fx)
			delete(c.inboxes, id)
			continue
		}

		c.followReports(id, in)
		in.waited += SweepInterval
		exited := in.exiting && stateOf(c.known, id, in.incarnation) == ""
		goneForGood := exited && c.now.Sub(in.ended) >= continueTime
		backlogOverdue := in.remainder == remainderBacklog && in.waited >= backlogTime
		overdue := goneForGood || backlogOverdue
		if overdue && in.openStreams == 0 {
			c.endTenure(id, in, fx)
		}
	}
}

// followReports records what the other routers say about one that has no stream.
func (c *core) followReports(id string, in *inbox) {
	state := stateOf(c.adopted.members, id, in.incarnation)
	leaves := state == cluster.StateLeaving
	outlives := state == cluster.StateReady && c.now.Sub(in.ended) >= c.ownerWaitLimit(id, outliveTime)
	if leaves || outlives {
		in.raise(remainderUnknown)
	}
	in.exiting = in.exiting || leaves
}

// endTenure fails the topics of which a router may have messages left. The edge can have missed its last views too,
// in which it became ready or took over further topics.
func (c *core) endTenure(id string, in *inbox, fx *effects) {
	if in.ended.IsZero() || in.remainder == remainderNone || in.remainder == remainderSettled {
		return
	}
	why := " kept running after its stream ended"
	if in.remainder == remainderBacklog {
		why = " ended while this edge was behind"
	}

	in.remainder = remainderSettled
	c.failOwned(id, including(in.ring, id), why, fx)
	c.failOwned(id, including(c.adopted.ring, id), why, fx)
}
