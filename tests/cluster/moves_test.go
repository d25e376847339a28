package cluster

import (
	"fmt"
	"slices"
	"testing"
	"time"
)

// work has totals of some routers.
type work struct{ registrations, deliveries, floods uint64 }

func workOf(routers []*routerNode) (w work) {
	for _, r := range routers {
		s := r.Stats()
		w = work{w.registrations + s.Registrations, w.deliveries + s.Interests + s.Floods, w.floods + s.Floods}
	}
	return w
}

// Each topic has subscribers at only one edge, so a flood multiplies its traffic by the number of edges.
func TestChangeOfRoutersCostsWhatItMoves(t *testing.T) {
	const routers, edges, topicsOfEdge = 5, 6, 40
	const topics = edges * topicsOfEdge // each has one message per second
	for _, change := range []struct {
		name    string
		routers int // before
		do      func(c *fleet)
		crash   bool
	}{
		{"join", routers - 1, func(c *fleet) { c.addRouter("new") }, false},
		{"leave", routers, func(c *fleet) { r := c.routers[1]; r.cancel(); c.forget(r); c.t.Cleanup(func() { <-r.done }) }, false},
		{"kill", routers, func(c *fleet) { c.kill(c.routers[1]) }, true},
	} {
		t.Run(change.name, func(t *testing.T) {
			run(t, size{edges: edges, routers: change.routers, history: 10, seed: *firstSeed}, func(c *fleet) {
				var publishers []*publisher
				for _, e := range c.edges {
					cl := c.connect(e)
					for i := range topicsOfEdge {
						p := cl.publisher(fmt.Sprint([]string{"room:", "plain:"}[i%2], e.id, "-", i), "numbered")
						cl.join(p.topic)
						publishers = append(publishers, p)
					}
				}
				counted := slices.Clone(c.routers)
				change.do(c)
				counted = slices.DeleteFunc(counted, func(r *routerNode) bool { return change.crash || slices.Contains(c.routers, r) })
				counted = append(counted, c.routers...)

				const samples = 20 // in each second
				totals := []work{workOf(counted)}
				for n := range 5 * samples {
					for i := n % samples; i < topics; i += samples {
						publishers[i].next()
						time.Sleep(time.Second / topics) // virtual time
					}
					totals = append(totals, workOf(counted))
				}
				c.adopted(len(c.routers))
				var peak uint64
				for n := samples; n < len(totals); n++ {
					peak = max(peak, totals[n].deliveries-totals[n-samples].deliveries)
				}
				first, last := totals[0], workOf(counted)
				registered := last.registrations - first.registrations
				t.Logf("%d of %d topics registered again, %d floods, at most %d deliveries in a second", registered, topics, last.floods-first.floods, peak)
				if registered == 0 || registered > 2*topics/routers {
					t.Errorf("%d of %d topics were registered again in a fleet of %d", registered, topics, routers)
				}
				if peak > topics*3/2 {
					t.Errorf("%d deliveries in one second instead of %d", peak, topics)
				}

				entries := 0
				for _, r := range c.routers {
					entries += r.Stats().EdgeInterests
				}
				if entries != topics {
					t.Errorf("%d interest entries for %d topics", entries, topics)
				}
				for _, p := range publishers {
					if !change.crash {
						p.all(t, p.client)
						continue
					}
					p.once(t, p.client)
					eventually(t, 5*time.Second, "the last message of "+p.topic, func() bool {
						return slices.Contains(p.client.numbers(p.topic, p.event), p.pushed()) || len(p.client.payloads(p.topic, "phx_error")) > 0
					})
				}
			})
		})
	}
}
