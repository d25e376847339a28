package cluster

import (
	"slices"
	"testing"
	"time"

	"github.com/skein-mesh/skein/internal/namespace"
	"github.com/skein-mesh/skein/services/edge"
)

// reloadEdge gives an edge the namespaces and the events of a size.
func (c *fleet) reloadEdge(e *edgeNode, s size) {
	c.t.Helper()
	cfg := edge.Default()
	cfg.Delay, cfg.Namespaces, cfg.BackendEvents = c.delay, s.namespaces(), s.events
	cfg.Secrets = s.tokenKeys
	if err := e.Reload(c.t.Context(), cfg); err != nil {
		c.t.Fatal(err)
	}
}

func TestJoinsAfterAReloadAreSpread(t *testing.T) {
	run(t, size{edges: 1, routers: 1, seed: 1}, func(c *fleet) {
		for range 200 {
			client := c.connect(c.edges[0])
			client.join("list:1")
			client.join("other")
		}
		ended := func(topic string) (n int) {
			for _, client := range c.clients {
				n += len(client.payloads(topic, "phx_error"))
			}
			return n
		}
		listed := c.size
		listed.more = []namespace.Namespace{{Topics: "list:*", Join: namespace.JoinOpen, Push: namespace.PushRelay, Presence: namespace.Presence{Key: "params.id"}}}
		listed.more[0].SetDefaults()
		c.reloadEdge(c.edges[0], listed)
		time.Sleep(time.Second) // virtual time
		c.reloadEdge(c.edges[0], c.size)
		time.Sleep(time.Minute) // virtual time
		if n := ended("list:1"); n < 95 || n > 105 {
			t.Errorf("%d channels have ended, want the 100 of the second before the change was undone", n)
		}
		c.reloadEdge(c.edges[0], listed)
		time.Sleep(2 * time.Second) // virtual time
		if ended("list:1") != 200 || ended("other") != 0 || slices.ContainsFunc(c.clients, func(c *client) bool { return !c.alive() }) {
			t.Errorf("%d and %d channels have ended, want 200 and 0, on open sockets", ended("list:1"), ended("other"))
		}
	})
}

func TestEventsFollowAReload(t *testing.T) {
	inOffice(t, size{edges: 2, routers: 1, presence: 2, seed: 1}, 4, func(o *office) {
		reload := func(change func(*namespace.BackendEvents)) {
			s := o.size
			change(&s.events)
			for _, e := range o.edges {
				o.reloadEdge(e, s)
			}
		}
		reload(func(e *namespace.BackendEvents) { e.EventsGrace, e.EventsUsers = eventsGrace+time.Second, false })
		o.users[4] = o.open(4)
		o.want["agent:4"] = "+"
		o.checkAfter(afterGrace, "a reload without users")
		reload(func(*namespace.BackendEvents) {})
		o.want["u4"] = "+"
		o.checkAfter(afterGrace, "a reload with users")
		o.leave(0)
		o.leave(4)
		o.checkAfter(afterGrace, "two users have left")
	})
}
