package cluster

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/skein-mesh/skein/tests/cluster/internal/checker"
)

// TestContinuityUnderFaults draws a world and its applications, and lets them go through two
// episodes. In each, applications have trouble, something is out of order for a while, and
// processes change in the middle of that outage. Bursts of publishes (load_test.go), requests for new
// work (liveness_test.go) and further applications (arrivals_test.go) arrive at random moments.
func TestContinuityUnderFaults(t *testing.T) {
	p := startPrograms(t)
	eachSeed(t, func(t *testing.T, seed uint64) {
		l := drawLayout(seed)
		l.timeouts = drawTimeouts(seed)
		t.Logf("timeouts %v", l.timeouts)
		t.Logf("stores %q, %d routers, %d edges, %d messages for %s", l.stores, l.routers, l.edges, l.history, l.ttl)
		p.run(t, l, func(w *world) {
			for range 2 + w.random.IntN(3) {
				pick(w.random, w.sites...).openAny()
			}
			w.verify()
			for range 2 {
				e := &episode{world: w, site: pick(w.random, w.sites...)}
				e.run()
				w.verify()
			}
		})
	})
}

func pick[T any](random *rand.Rand, from ...T) T { return from[random.IntN(len(from))] }

func drawLayout(seed uint64) layout {
	r := rand.New(rand.NewPCG(seed, 7))
	stores := pick(r, oneSite, withRedis, withRedis, twoSites, twoSites, twoSites,
		[]string{firstRedis, firstRedis}, []string{secondRedis, secondRedis}, []string{firstRedis, secondRedis}, []string{inMemory, secondRedis},
		[]string{secondRedis, firstRedis}, []string{secondRedis, secondRedis})
	return layout{stores: stores, size: size{
		seed: seed, routers: 1 + r.IntN(4-len(stores)), edges: 1 + r.IntN(3-len(stores)),
		history: pick(r, 3, 100, 100), ttl: pick(r, 30*time.Second, time.Hour), presence: r.IntN(3),
	}}
}

// episode is one combination of faults.
type episode struct {
	*world
	site      *site // that has the faults
	publishes sync.WaitGroup
	asking    sync.WaitGroup
	// withoutStore is set while one router lacks the store. That matters again when it is left alone.
	withoutStore bool
}

// choices are the things that can happen, by their names.
type choices map[string]func()

func (e *episode) choose(c choices) {
	name := pick(e.random, slices.Sorted(maps.Keys(c))...)
	e.log(e.site.size.site+":", name)
	c[name]()
}

func (e *episode) run() {
	defer e.publishes.Wait()
	defer e.asking.Wait()
	e.traffic()
	for _, a := range e.applications {
		e.trouble(a)
	}
	e.perhapsLoad()
	e.outage(func() {
		e.crowd()
		e.traffic()
		e.wait()
		e.traffic()
		if e.random.IntN(3) > 0 {
			e.perhapsLoad()
			e.change()
			e.traffic()
		}
		e.asking.Wait() // so that the repair cannot release a request that hangs
		e.load()        // a recovery does the most work of its own
	})
	for _, a := range e.applications {
		if e.random.IntN(2) == 0 {
			a.connect()
		}
	}
	e.traffic()
	e.site.converged(len(e.site.routers))
}

// traffic starts up to four events. Some are still in flight during the next step.
func (e *episode) traffic() {
	e.perhapsArrive()
	if e.random.IntN(4) == 0 {
		e.converse()
	}
	for range e.random.IntN(5) {
		s, binary := pick(e.random, e.sites...), e.random.IntN(4) == 0
		key := pick(e.random, "", fmt.Sprint(e.random.Uint64()))
		delay := e.site.between(0, pick(e.random, time.Millisecond, 100*time.Millisecond, 2*time.Second))
		for _, topic := range pick(e.random, rooms, rooms[:1], rooms[1:]) {
			if p, ok := pick(e.random, e.applications...).(*page); ok && p.topics[topic] != nil && key == "" {
				p.push(topic)
				continue
			}
			e.publishes.Go(func() {
				time.Sleep(delay) // virtual time
				s.publish(topic, key, binary)
			})
		}
		time.Sleep(e.site.between(0, 150*time.Millisecond)) // virtual time
	}
}

// wait usually waits for about as long as the timeouts of calls and connections. Sometimes it
// outlasts sessions, subscriptions, messages and their keys.
func (e *episode) wait() {
	d := e.site.between(0, pick(e.random, time.Second, 4*time.Second, 14*time.Second, 40*time.Second))
	if e.random.IntN(16) == 0 {
		d = e.site.between(65*time.Second, 130*time.Second)
	}
	e.log("wait for", d)
	e.askSoon(d)
	e.site.ask(&e.asking, d)
	time.Sleep(d) // virtual time
}

// askSoon asks some site for new work, at a random moment within a time.
func (e *episode) askSoon(within time.Duration) {
	pick(e.random, e.site, pick(e.random, e.sites...)).ask(&e.asking, e.site.between(0, within+1))
}

func (e *episode) trouble(a application) {
	c := choices{"an application stays": a.connect, "an application is away": a.disconnect}
	if p, ok := a.(*page); ok {
		c["a page loses a response"] = p.loseResponse
		c["a page moves"] = func() { p.move(pick(e.random, e.sites...)) }
		c["a page will join late"] = func() {
			p.disconnect()
			p.stallJoin(e.site.between(10*time.Second, pick(e.random, 11*time.Second, 14*time.Second)))
		}
	}
	e.choose(c)
}

// outage causes a fault, calls meanwhile, and repairs the fault.
func (e *episode) outage(meanwhile func()) {
	s := e.site
	r, edge := pick(e.random, s.routers...), pick(e.random, s.edges...)
	during := func(set func(bool), parts ...checker.Part) func() {
		return func() { defer s.parts.Break(parts...)(); set(true); meanwhile(); set(false) }
	}
	cut := func(a, b string) func(bool) { return func(yes bool) { e.network.cut(a, b, yes) } }
	changing := func(change func()) { defer s.parts.Break(checker.Routers)(); change() }
	c := choices{
		"no outage": meanwhile,
		"no packets between an edge and a router": during(cut(edge.host, r.host), checker.Edges),
	}
	if len(s.presence) > 0 {
		instance := pick(e.random, s.presence...)
		c["no packets between a router and presence"] = during(cut(r.host, instance.host), checker.Presence)
	}
	if len(s.routers) > 1 {
		reconfigured := func(change func(*size)) func() {
			return func() {
				defer s.parts.Break(checker.Rules)()
				changing(func() { s.reconfigure(change) })
				meanwhile()
				changing(s.roll)
			}
		}
		other := map[string]string{inMemory: secondRedis, firstRedis: secondRedis, secondRedis: inMemory}
		c["a router has no history"] = reconfigured(func(s *size) { s.history = 0 })
		c["a router has another store"] = reconfigured(func(s *size) { s.redis = other[s.redis] })
	}
	if host := e.drawRedis(); host != inMemory {
		server, restart := e.redis[host], func() { e.restartRedis(host) }
		failing := func(outage func()) func() { return func() { defer e.breakStores(host)(); outage() } }
		c["no packets between the site and "+host] = failing(during(func(yes bool) { s.cutRedis(host, yes) }))
		c["no packets between a router and "+host] = func() { e.withoutRedis(host, during(cut(r.host, host))) }
		c[host+" pauses"] = failing(during(cut(host, everyHost)))
		c[host+" fails over"] = failing(func() { e.network.unplug(host, true); server.Save(); meanwhile(); restart() })
		c[host+" returns with older data"] = func() { server.Save(); meanwhile(); failing(restart)() }
		c[host+" and the routers return with older data"] = func() {
			server.Save()
			meanwhile()
			changing(failing(func() { s.crashAll(restart) }))
		}
	}
	e.choose(c)
	e.log("the outage is over")
}

// breakStores records that a Redis server is out of order, for the sites that keep their histories in it.
func (e *episode) breakStores(host string) (repair func()) {
	var repairs []func()
	for _, s := range e.sites {
		if s.size.redis == host {
			repairs = append(repairs, s.parts.Break(checker.Store))
		}
	}
	return func() {
		for _, repair := range repairs {
			repair()
		}
	}
}

// withoutRedis runs an outage in which one router lacks a Redis server. If it has peers, they soon serve its topics.
func (e *episode) withoutRedis(host string, outage func()) {
	if e.withoutStore = e.site.size.redis == host; !e.withoutStore {
		outage()
		return
	}
	repair := e.site.parts.Break(checker.Store)
	if len(e.site.routers) > 1 {
		repair()
	}
	outage()
	repair()
	e.withoutStore = false
}

// drawRedis returns a server that the site uses, if there is one.
func (e *episode) drawRedis() string {
	if s := e.site.size; !s.bridged || s.redis != inMemory && e.random.IntN(2) == 0 {
		return s.redis
	}
	return firstRedis
}

func (e *episode) change() {
	s := e.site
	r, edge := pick(e.random, s.routers...), pick(e.random, s.edges...)
	defer s.parts.Break(checker.Routers, checker.Edges, checker.Presence)() // an isolated router lacks all three
	if e.withoutStore {
		defer s.parts.Break(checker.Store)()
	}
	e.askSoon(pick(e.random, 2*time.Second, 10*time.Second))
	e.perhapsArrive()
	recovers := e.perhapsSlow()
	defer func() { time.Sleep(time.Until(recovers)) }() // virtual time
	e.choose(choices{
		"no change":              e.traffic,
		"restart of all routers": s.roll,
		"restart of " + r.id:     func() { s.restart(r) },
		"crash of " + r.id:       func() { s.crash(r) },
		"replacement of " + r.id: func() {
			s.names++
			s.addRouter(fmt.Sprint("r", s.names))
			s.converged(len(s.routers))
			e.traffic()
			r.end(e.t)
			s.forget(r)
		},
		"isolation of " + r.id:             func() { e.isolation(r); s.isolate(r, false) },
		"isolation and restart of " + r.id: func() { e.isolation(r); s.restart(r) },
		"isolation and crash of " + r.id:   func() { e.isolation(r); s.crash(r) },
		"reset connections of " + r.id:     func() { e.network.reset(r.host, everyHost) },
		"crash of " + edge.id:              func() { s.killEdge(edge); s.addEdge(edge.id) },
	})
}

// perhapsSlow may pause a process or let an edge fall behind, and returns when that will end.
func (e *episode) perhapsSlow() (end time.Time) {
	s, length := e.site, drawPause(e.random)
	paused, edge := pick(e.random, s.processes()...), pick(e.random, s.edges...)
	if e.random.IntN(2) == 0 {
		return time.Now()
	}

	time.AfterFunc(length, s.parts.Break(checker.Store)) // a paused router's calls of Redis time out
	e.choose(choices{
		fmt.Sprint(paused.id, " pauses for ", length):     func() { end = s.pause(paused, length) },
		fmt.Sprint(edge.id, " falls behind for ", length): func() { end = e.network.fallBehind(edge.host, length) },
	})
	e.traffic()
	return end
}

// isolation cuts a router off from all routers and edges. Backends and Redis still reach it.
func (e *episode) isolation(r *routerNode) {
	e.site.isolate(r, true)
	e.askSoon(5 * time.Second)
	if e.random.IntN(4) == 0 {
		defer e.asking.Wait()
	}
	for range 2 {
		e.traffic()
		time.Sleep(e.site.between(0, pick(e.random, 2*time.Second, 5*time.Second+e.site.parts.Extra))) // virtual time
	}
	e.traffic()
}
