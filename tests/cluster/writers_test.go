package cluster

import (
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

// alarms counts the warnings about other routers that write to the same histories.
type alarms struct{ atomic.Int64 }

func (a *alarms) Write(line []byte) (int, error) {
	a.Add(int64(strings.Count(string(line), "write to the same histories")))
	return len(line), nil
}

func TestOnlyRoutersOutsideTheFleetAreReported(t *testing.T) {
	p := startPrograms(t)
	for _, c := range []struct {
		name   string
		stores []string
		run    func(w *world, here *site)
		want   int64
	}{
		{"rolling restart", withRedis, func(_ *world, here *site) { here.roll() }, 0},
		{"all routers crash and restart", withRedis, func(_ *world, here *site) { here.crashAll(func() {}) }, 0},
		{"rolling restart beside another site", []string{firstRedis, firstRedis}, func(_ *world, s *site) { s.roll() }, 0},
		{"split", withRedis, func(w *world, here *site) {
			r := here.routers[0]
			cutOffWithEdge(w, here, r)
			time.Sleep(30 * time.Second) // virtual time
			here.kill(r)
		}, 2},
	} {
		t.Run(c.name, func(t *testing.T) {
			var logged alarms
			p.run(t, layout{size{edges: 1, routers: 2, history: 20, log: &logged}, c.stores}, func(w *world) {
				time.Sleep(3 * time.Second) // virtual time
				c.run(w, w.sites[0])
				time.Sleep(10 * time.Second) // virtual time
			})
			if n := logged.Load(); n != c.want {
				t.Errorf("%d warnings, want %d", n, c.want)
			}
		})
	}
}

// The store confirms that a lost router has stopped. From then on, the heads of the other one are a proof again.
func TestRestartOfRedisWithAllDataCausesNoReload(t *testing.T) {
	p := startPrograms(t)
	for name, before := range map[string]func(*site){
		"in a calm fleet":         func(*site) {},
		"after a rolling restart": (*site).roll,
		"after a crash":           func(s *site) { s.kill(s.routers[0]) },
	} {
		t.Run(name, func(t *testing.T) {
			p.run(t, layout{size{edges: 1, routers: 2, history: 20}, withRedis}, func(w *world) {
				here := w.sites[0]
				here.openPage("websocket", rooms...)
				w.verify()
				here.send(1)
				before(here)
				time.Sleep(20 * time.Second) // virtual time
				w.redis[firstRedis].Save()
				w.restartRedis(firstRedis)
				time.Sleep(5 * time.Second) // virtual time
				here.send(1)
				w.verify()
				if n := w.checker.Notices(); n != 0 {
					w.t.Errorf("%d notices, want none", n)
				}
			})
		})
	}
}

func TestRestartOfRedisInANewFleetCausesNoReload(t *testing.T) {
	startPrograms(t).run(t, layout{size{edges: 1, routers: 3, history: 20}, withRedis}, func(w *world) {
		w.sites[0].openReader(rooms...)
		w.verify()
		w.sites[0].send(1)
		w.redis[firstRedis].Save()
		w.restartRedis(firstRedis)
		time.Sleep(5 * time.Second) // virtual time
		if w.verify(); w.checker.Notices() != 0 {
			w.t.Errorf("%d notices, want none", w.checker.Notices())
		}
	})
}
