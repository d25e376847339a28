package cluster

import (
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"time"
)

func TestFlappingFaults(t *testing.T)          { testFlapping(t, oneSite) }
func TestFlappingFaultsWithRedis(t *testing.T) { testFlapping(t, withRedis) }

// testFlapping lets routers lose and find each other all the time, as on overloaded machines. No process ends.
// Each topic gets one message, so that no later one reveals its loss.
func testFlapping(t *testing.T, stores []string) {
	t.Helper()
	p := startPrograms(t)
	eachSeed(t, func(t *testing.T, seed uint64) {
		r := rand.New(rand.NewPCG(seed, 9))
		n := pick(r, 3, 5)
		t.Logf("%d hosts", n)
		p.runHosts(t, n, stores, seed, func(hs *hosts) {
			topics := make([]string, 90)
			for i := range topics {
				topics[i] = fmt.Sprint("room:small-", i)
			}
			hs.openPage("websocket", topics[:45]...)
			away := hs.openPage("websocket", topics[45:]...)
			hs.world.verify()
			away.disconnect()

			var flapping sync.WaitGroup
			end := time.Now().Add(hs.between(10*time.Second, 25*time.Second))
			hs.slowDown(pick(r, 2000, 5000, 20000))
			for i, h := range hs.all {
				r := rand.New(rand.NewPCG(seed, uint64(100+i)))
				flapping.Go(func() { hs.flap(h, r, end) })
			}
			var backends []*site
			for _, h := range hs.all {
				backend := *hs.site
				backend.backend = hs.dialRouters("10.8.0.2", h.router.grpc)
				backends = append(backends, &backend)
			}
			for _, topic := range topics {
				through, delay := pick(r, backends...), hs.between(0, time.Until(end))
				flapping.Go(func() {
					time.Sleep(delay) // virtual time
					through.publish(topic, "", false)
				})
			}
			flapping.Wait()
			hs.slowDown(0)
			hs.converged(n)
			if stores[0] != inMemory { // the owners read all heads again for some seconds, so they are not idle yet
				hs.world.verify()
				time.Sleep(10 * time.Second) // virtual time
			}
		})
	})
}

// flap interrupts the gossip of a host, or the streams of its router to another one, again and again.
func (hs *hosts) flap(h *host, r *rand.Rand, end time.Time) {
	pause := func(limit time.Duration) { time.Sleep(time.Duration(r.Int64N(int64(limit)))) } // virtual time
	for time.Now().Before(end) {
		pause(3 * time.Second)
		switch other := pick(r, hs.all...).router; {
		case other == h.router || r.IntN(2) == 0:
			other = h.router
			hs.gossip.Isolate(other.gossip)
			pause(6 * time.Second)
			hs.gossip.Reunite(other.gossip)
		default:
			hs.network.cut(h.router.host, other.host, true)
			if r.IntN(2) == 0 {
				hs.network.reset(h.router.host, other.host)
			}
			pause(4 * time.Second)
			hs.network.cut(h.router.host, other.host, false)
		}
	}
}

// slowDown limits the bytes per second between the routers, so that a broken stream loses what is on its way.
func (hs *hosts) slowDown(capacity int) {
	for _, a := range hs.all {
		for _, b := range hs.all {
			hs.network.limit(a.router.host, b.router.host, capacity)
		}
	}
}
