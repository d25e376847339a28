package cluster

import (
	"context"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"
	"time"

	backend "github.com/skein-mesh/skein/client"
	"github.com/skein-mesh/skein/tests/cluster/internal/checker"
)

// TestErasureUnderFaults clears and reads histories all the time, in the worlds of [TestContinuityUnderFaults] and
// during its changes. No erased message returns, and no subscriber misses a message silently.
func TestErasureUnderFaults(t *testing.T) {
	p := startPrograms(t)
	eachSeed(t, func(t *testing.T, seed uint64) {
		l := drawLayout(seed)
		t.Logf("stores %q, %d routers, %d edges", l.stores, l.routers, l.edges)
		p.run(t, l, func(w *world) {
			e := &episode{world: w, site: pick(w.random, w.sites...)}
			for range 3 {
				pick(w.random, w.sites...).openAny()
			}
			w.verify()

			e.whileErasing(seed, func() {
				e.traffic()
				for _, a := range e.applications {
					e.trouble(a)
				}
				e.disturbStore()
				e.change()
				e.traffic()
				e.site.converged(len(e.site.routers))
			})

			w.verify()
			for _, topic := range rooms {
				e.site.reread(topic)
				eventually(t, repairTime, "the history is cleared", func() bool { return e.site.erase(topic) == nil })
				e.site.reread(topic)
			}
		})
	})
}

// whileErasing calls do while a backend publishes to each room, clears it and reads it, in a random order.
func (e *episode) whileErasing(seed uint64, do func()) {
	ctx, stop := context.WithCancel(e.ctx)
	var backends sync.WaitGroup
	defer e.asking.Wait()
	defer e.publishes.Wait()
	defer backends.Wait()
	defer stop()

	for i, topic := range rooms {
		random := rand.New(rand.NewPCG(seed, uint64(20+i)))
		backends.Go(func() {
			for ctx.Err() == nil {
				if random.IntN(3) == 0 {
					e.site.erase(topic)
				} else {
					e.site.publish(topic, "", false)
				}
				e.site.reread(topic)
				time.Sleep(time.Duration(random.IntN(800)) * time.Millisecond) // virtual time
			}
		})
	}
	do()
}

// disturbStore lets Redis fail while the routers keep running. If both fail, erased messages can return.
func (e *episode) disturbStore() {
	host := e.site.size.redis
	if host == inMemory {
		return
	}

	defer e.breakStores(host)()
	pause := func() { time.Sleep(e.site.between(time.Second, 6*time.Second)) } // virtual time
	e.choose(choices{
		"Redis works": func() {},
		"Redis is unreachable": func() {
			e.site.cutRedis(host, true)
			pause()
			e.site.cutRedis(host, false)
		},
		"Redis returns with older data": func() {
			e.redis[host].Save()
			pause()
			e.restartRedis(host)
			time.Sleep(10 * time.Second) // virtual time: the routers verify their writes
		},
	})
}

func (s *site) erase(topic string) error {
	succeeded := s.world.checker.Erase(topic, s.size.site)
	cleared, err := s.backend.ClearHistory(s.world.ctx, topic)
	s.world.trace("cleared", topic, cleared, err)
	if err != nil {
		return err
	}

	succeeded()
	if cleared.OnlyThisSite != s.size.bridged {
		s.t.Errorf("got %+v in a world with %d sites", cleared, len(s.world.sites))
	}
	return nil
}

// reread shows the checker what a history has now. A read may fail.
func (s *site) reread(topic string) {
	found := s.world.checker.Read()
	page, _ := s.backend.History(s.world.ctx, backend.HistoryQuery{Topic: topic})
	for _, m := range page.Messages {
		found(numberOf(m))
	}
}

func TestErasureFailsWhileALostHostMayServeTheHistory(t *testing.T) {
	startPrograms(t).runHosts(t, 3, oneSite, 1, func(hs *hosts) {
		hs.send(1)
		hs.parts.Break(checker.Routers, checker.Edges)
		hs.cut(false, hs.all[0])
		time.Sleep(15 * time.Second) // virtual time

		for _, h := range hs.all[:2] {
			hs.through(h.router, func() {
				err := hs.erase(rooms[0])
				if err == nil || !strings.Contains(err.Error(), "may still serve the history") {
					hs.t.Errorf("at %s: got %v, want an error about the other side", h.router.id, err)
				}
			})
		}

		hs.heal()
		hs.converged(3)
		for _, topic := range rooms {
			if err := hs.erase(topic); err != nil {
				hs.t.Error(err)
			}
			hs.reread(topic)
		}
	})
}

// The edges stay with the majority, for which the partition looks like a crash.
func TestErasureReachesAnOwnerThatReturns(t *testing.T) {
	startPrograms(t).runHosts(t, 3, oneSite, 1, func(hs *hosts) {
		hs.send(1)
		hs.parts.Break(checker.Routers)
		owner := hs.owner(rooms[0])
		hs.partition([]*routerNode{owner}, true)
		time.Sleep(15 * time.Second) // virtual time

		for _, r := range hs.routers {
			hs.through(r, func() {
				topic := rooms[0]
				if r == owner {
					topic = rooms[1] // it would erase its own copy
				}
				err := hs.erase(topic)
				if (err != nil) != (r == owner) {
					hs.t.Errorf("at %s, while %s is cut off: %v", r.id, owner.id, err)
				}
			})
		}

		hs.partition([]*routerNode{owner}, false)
		hs.converged(3)
		hs.reread(rooms[0])
	})
}

func TestErasureInTheStoreOfAProgram(t *testing.T) {
	l := layout{size{edges: 1, routers: 2, seed: 1, history: 100, stored: true}, oneSite}
	startPrograms(t).run(t, l, func(w *world) {
		s := w.sites[0]
		s.openPage("websocket", rooms...)
		w.verify()
		s.send(2)

		if err := s.erase(rooms[0]); err != nil {
			s.t.Fatal(err)
		}
		if n := s.stored(rooms[0]); n != 0 {
			s.t.Errorf("the history has %d messages", n)
		}
	})
}
