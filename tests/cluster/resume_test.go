package cluster

import (
	"context"
	"fmt"
	"math/rand/v2"
	"testing"
	"time"
)

// TestPlannedChangesLoseNoHistory restarts, adds and removes routers, restarts an edge and
// resets connections, while clients reconnect. Every client receives every message once and
// in order, and never has to reload.
//
// Seed 291 rarely fails. If a router stops while another one starts, the new one can be ready before the two have a
// link. They then take each other for the sides of a partition, and the clients of the stopping one reload.
func TestPlannedChangesLoseNoHistory(t *testing.T) {
	underLoad(t, false, func(s *site) {
		for range 4 {
			s.planned()
			s.converged(len(s.routers))
			s.adopted(len(s.routers))
		}
	}, func(w *world) {
		w.noNotices()
		if n := w.browser.channelErrors.Load(); n > 0 { // the next join hides that a message was missing
			w.t.Errorf("edges ended %d channels", n)
		}
	})
}

// TestFaultsAreReported causes random faults. A client that misses a message learns it.
func TestFaultsAreReported(t *testing.T) { underLoad(t, false, (*site).threeFaults, func(*world) {}) }

// TestStoredHistoriesSurviveFaults is the same with a store outside of the routers. Whatever
// happens to routers, nothing that was acknowledged is lost, and no client has to reload.
func TestStoredHistoriesSurviveFaults(t *testing.T) {
	underLoad(t, true, (*site).threeFaults, (*world).noNotices)
}

func (s *site) threeFaults() {
	for range 3 {
		s.one()
		time.Sleep(2 * time.Second) // virtual time
	}
}

func (w *world) noNotices() {
	if n := w.checker.Notices(); n > 0 {
		w.t.Errorf("clients had to reload %d times", n)
	}
}

// underLoad changes one site while its pages push and reconnect all the time. This finds races
// that last only milliseconds.
func underLoad(t *testing.T, stored bool, change func(*site), check func(*world)) {
	p := startPrograms(t)
	eachSeed(t, func(t *testing.T, seed uint64) {
		p.run(t, layout{size{edges: 3, routers: 3, seed: seed, history: 10_000, stored: stored}, oneSite}, func(w *world) {
			ctx, stop := context.WithCancel(w.ctx)
			defer stop()
			for i := range 3 * len(rooms) {
				topic, random := rooms[i%len(rooms)], rand.New(rand.NewPCG(seed, uint64(10+i)))
				page := w.sites[0].openPage("websocket", topic)
				w.running.Go(func() { page.roam(ctx, topic, random) })
			}
			time.Sleep(time.Second) // virtual time
			change(w.sites[0])
			stop()
			w.verify()
			check(w)
		})
	})
}

// roam pushes, and is sometimes away, until ctx ends.
func (p *page) roam(ctx context.Context, topic string, random *rand.Rand) {
	p.connect()
	for ctx.Err() == nil {
		if p.push(topic); random.IntN(50) == 0 {
			p.disconnect()
			time.Sleep(time.Duration(random.IntN(1000)) * time.Millisecond) // virtual time
			p.connect()
		}
		time.Sleep(time.Duration(random.IntN(150)) * time.Millisecond) // virtual time
	}
}

// planned causes one random change that loses nothing.
func (f *faults) planned() {
	r, other := f.draw()
	e := f.edges[f.random.IntN(len(f.edges))]
	kinds := []struct {
		name string
		do   func()
	}{
		{"restart of a router", func() { f.restart(r) }},
		{"a new router", func() { f.names++; f.addRouter(fmt.Sprint("r", f.names)) }},
		{"a router leaves", func() {
			if len(f.routers) > 2 {
				r.end(f.t)
				f.forget(r)
			}
		}},
		{"two routers restart", func() {
			f.restart(r)
			if len(f.routers) == 2 { // otherwise no router would be left to take the histories
				f.converged(2)
			}
			f.restart(other)
		}},
		{"restart of an edge", func() { f.restartEdge(f.edges[len(f.edges)-1]) }},
		{"reset connections between an edge and a router", func() { f.network.reset(e.host, r.host) }},
	}
	k := kinds[f.random.IntN(len(kinds))]
	f.t.Logf("%s: %s, %s, %s", k.name, r.id, other.id, e.id)
	k.do()
	time.Sleep(f.between(0, 3*time.Second)) // virtual time
}
