package cluster

import (
	"fmt"
	"slices"

	"github.com/skein-mesh/skein/services/edge"
)

// addEdge starts an edge on a new host.
func (c *fleet) addEdge(id string) *edgeNode { return c.startEdge(id, c.edgeHost()) }

// edgeHost returns a new host for an edge.
func (c *fleet) edgeHost() string {
	c.hosts++
	return fmt.Sprintf("10.1.0.%d", c.hosts)
}

func (c *fleet) startEdge(id, host string) *edgeNode {
	c.t.Helper()
	cfg := edge.Default()
	cfg.ID, cfg.Delay, cfg.Routers = id, c.delay, []string{c.seedName()}
	cfg.Namespaces, cfg.BackendEvents = c.size.namespaces(), c.size.events
	cfg.SSE = true
	cfg.Secrets = c.size.tokenKeys
	cfg.FailureTimeout = c.timeoutAt(host)
	if c.size.tuneEdge != nil {
		c.size.tuneEdge(&cfg)
	}
	address, agent := host+":4000", host+":4002"
	dial := c.network.dnsDialer(host, connectionTimes(cfg.FailureTimeout)...)
	e, err := edge.New(cfg, edge.Deps{
		Clients: c.network.listen(address), Agent: c.network.listen(agent), Dial: dial, Seeds: c.directory("5000"), Usage: noUsage, Telemetry: c.telemetry(id),
		Probe: c.network.dialer(host), Resolve: c.size.resolve,
	})
	if err != nil {
		c.t.Fatal(err)
	}
	node := &edgeNode{process: c.start(host, e), Edge: e, id: id, clients: address, agent: agent}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.edges = append(c.edges, node)
	return node
}

// listed returns the running edges. Any goroutine may call it.
func (c *fleet) listed() []*edgeNode {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Clone(c.edges)
}

// forgetEdge removes an edge from the list of running edges.
func (c *fleet) forgetEdge(e *edgeNode) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.edges = slices.DeleteFunc(c.edges, func(o *edgeNode) bool { return o == e })
}

// restartEdge drains an edge, and starts it again on the same host. In between, its agent
// port does not respond to load balancers.
func (c *fleet) restartEdge(e *edgeNode) *edgeNode {
	c.t.Helper()
	e.end(c.t)
	c.forgetEdge(e)
	next := c.startEdge(e.id, e.host)
	next.awaitReady(c.t)
	return next
}

// killEdge stops an edge like kill -9.
func (c *fleet) killEdge(e *edgeNode) {
	c.t.Helper()
	c.network.kill(e.host)
	c.forgetEdge(e)
	for _, r := range c.routers {
		c.network.cut(e.host, r.host, true)
	}
	for _, p := range c.presence {
		c.network.cut(e.host, p.host, true)
	}
	e.cancel()
	c.t.Cleanup(func() { <-e.done })
}

// killPresence stops an instance like kill -9.
func (c *fleet) killPresence(p *presenceNode) {
	c.t.Helper()
	c.gossip.Isolate(p.gossip)
	c.network.unplug(p.host, true) // its goroutines run on while it stops, and must not connect again
	c.network.kill(p.host)
	c.presence = slices.DeleteFunc(c.presence, func(o *presenceNode) bool { return o == p })
	p.cancel()
	c.t.Cleanup(func() { <-p.done })
}
