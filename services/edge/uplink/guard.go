package uplink

import (
	"maps"
	"slices"

	"github.com/skein-mesh/skein/pkg/channel"
)

// guard keeps an edge that has no rules of its own from serving a fleet that has some, because it would admit clients
// that those rules keep out. It has three states:
//   - Not blocking: the edge has its own namespaces, or has been ready before. Joins and publishes proceed.
//   - Blocking without a rule: joins and publishes wait until the edge is ready, because the next router may report a
//     rule.
//   - Blocking with a rule: publishes fail at once, joins fail by the next sweep, and the edge stays unready.
//
// Once the edge has served clients, the guard never blocks again. The core's mu protects all fields.
type guard struct {
	builtIn   bool // the edge runs with the default namespaces instead of its own
	hasServed bool // it has been ready
	blocking  bool // joins and publishes wait

	router, rule string // a restriction, and the router that has reported it; empty for none
}

// keepsUnready reports whether the edge must stay unready.
func (g *guard) keepsUnready() bool { return g.blocking && g.rule != "" }

// Conflict is a rule of a router that the built-in namespaces of this edge lack.
type Conflict struct {
	Router string
	Rule   string // empty if there is no conflict
	Held   bool   // the edge stays unready, because it has not served clients yet
}

// SetBuiltIn says whether the edge has the built-in namespaces. Call it before Run, and after each reload.
func (u *Uplink) SetBuiltIn(builtIn bool) {
	u.core.mu.Lock()
	defer u.core.mu.Unlock()
	g := &u.core.guard
	g.builtIn = builtIn
	if builtIn && !g.hasServed {
		g.blocking = true // only watchGuard clears it, because it must also resume or fail what waits
	}
}

// Conflict returns the current conflict with the routers.
func (u *Uplink) Conflict() Conflict {
	u.core.mu.Lock()
	defer u.core.mu.Unlock()
	g := &u.core.guard
	if !g.builtIn {
		return Conflict{}
	}
	return Conflict{Router: g.router, Rule: g.rule, Held: g.keepsUnready()}
}

// handleRestriction stores a rule of the stream's router that the built-in namespaces lack, or "" if it has none. The
// router first reports this between its hello and its view.
func (c *core) handleRestriction(stream *routerStream, rule string, fx *effects) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if stream.inbox != nil {
		stream.inbox.rule = &rule
		c.watchGuard(fx)
	}
}

// watchGuard updates the guard from the routers' reports, the edge's readiness and its namespaces.
//
// A rule counts for as long as the inbox of its router exists, so that a restart of this router admits no clients.
// The last rule even stays until some router reports that it has none, which earlier releases never do.
func (c *core) watchGuard(fx *effects) {
	g := &c.guard
	g.hasServed = g.hasServed || c.reach.ready
	if !g.builtIn && !g.blocking {
		return
	}

	// The ids are sorted so that the reported conflict does not alternate between routers.
	for _, id := range slices.Sorted(maps.Keys(c.inboxes)) {
		if rule := c.inboxes[id].rule; rule != nil {
			g.router = id
			g.rule = *rule
			if g.rule != "" {
				break
			}
		}
	}

	switch {
	case !g.blocking:
	case g.hasServed:
		g.blocking = false
		for _, stream := range c.streams {
			c.confirmJoins(stream, fx)
		}
		c.sendAllBuffered(fx)
	case g.rule != "" || !g.builtIn:
		// The waiting joins and publishes were checked only against the built-in namespaces. They must fail if a
		// router has a rule, and also if a reload has given the edge its own namespaces.
		g.blocking = g.builtIn
		c.failWaiting(fx)
	}
}

// failWaiting fails all joins and publishes that wait.
func (c *core) failWaiting(fx *effects) {
	for topic := range c.pending {
		c.removeTopic(topic)
		fx.confirm(topic, channel.ErrUnavailable)
	}

	for _, f := range c.flows {
		c.expireBuffered(f, c.now, fx)
	}
}
