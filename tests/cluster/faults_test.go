package cluster

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/skein-mesh/skein/tests/cluster/internal/checker"
)

var (
	faultSeeds = flag.Int("faults", 1, "number of seeds for the tests with random faults; rare failures need thousands")
	firstSeed  = flag.Uint64("first-fault", 0, "first of these seeds, to repeat a failure")
)

// eachSeed runs a test with each seed, and prints which of them failed.
func eachSeed(t *testing.T, test func(t *testing.T, seed uint64)) {
	t.Helper()
	var failed []uint64
	for i := range *faultSeeds {
		seed := *firstSeed + uint64(i)
		if !t.Run(fmt.Sprint(seed), func(t *testing.T) { test(t, seed) }) {
			failed = append(failed, seed)
		}
	}
	fmt.Fprintf(os.Stdout, "%s: %d of %d seeds failed %v\n", t.Name(), len(failed), *faultSeeds, failed)
}

// TestFaults causes random faults. After each of them, every client has received all
// acknowledged messages, once and in order. No loss may be silent: a phx_error must follow
// the messages that a crashed router had not delivered. The exceptions are messages after a phx_error, and
// the order of messages that were published during a fault, because a new owner waits
// only one second for an unreachable previous owner (docs/decisions/0002).
func TestFaults(t *testing.T) {
	eachSeed(t, func(t *testing.T, seed uint64) {
		run(t, size{edges: 3, routers: 3, seed: seed, tuneEdge: listSpare, timeouts: drawTimeouts(seed)}, func(c *fleet) {
			stray := c.addStray()
			defer stray.stop()
			f := &faults{fleet: c, random: rand.New(rand.NewPCG(seed, 2)), names: 3}
			f.parts.Extra = c.size.timeouts.extra()
			f.begin()
			defer f.halt()
			for range 3 {
				f.one()
				f.converge()
				stray.refuses()
			}
			f.finish()
		})
	})
}

// A router acknowledges messages that are still on the way to an edge when the router
// is cut off. Their clients get them when it returns.
func TestRouterThatWasCutOffLosesNothing(t *testing.T) {
	run(t, size{edges: 3, routers: 3, seed: 1}, func(c *fleet) {
		f := &faults{fleet: c, random: rand.New(rand.NewPCG(1, 2)), names: 3}
		f.begin()
		defer f.halt()
		time.Sleep(time.Second) // virtual time
		began, r := time.Now(), c.owner("room:1")
		f.network.cut(r.host, f.edges[0].host, true)
		time.Sleep(100 * time.Millisecond) // virtual time
		f.isolate(r, true)
		time.Sleep(12 * time.Second) // virtual time: longer than edges count as attached
		f.isolate(r, false)
		f.converged(len(f.routers))
		f.adopted(len(f.routers))
		f.outages = append(f.outages, [2]time.Time{began, time.Now()})
		f.finish()
		f.noErrors("room:1")
	})
}

// faults is a fleet with clients at every edge, and the state of the test.
type faults struct {
	*fleet
	random     *rand.Rand
	names      int // number of router ids so far
	publishers []*publisher
	members    []*member
	crashes    []time.Time
	outages    [][2]time.Time // from the beginning of a fault until the fleet had converged
	parts      checker.Parts
	asked      int // calls of ask
}

// member is a client in one topic.
type member struct {
	*client
	topic string
	joins []join
}

// join is one successful join. The client must receive all messages after first.
type join struct {
	ref   string
	first []int // by publisher
}

func (f *faults) begin() {
	for _, topic := range []string{"room:1", "room:2", "room:3"} {
		for i, e := range f.edges {
			m := &member{client: f.connect(e), topic: topic}
			f.members = append(f.members, m)
			f.join(m)
			f.publishers = append(f.publishers, m.publisher(topic, fmt.Sprint("from", i)))
		}
	}
	for _, m := range f.members {
		m.joins[0].first = make([]int, len(f.publishers))
	}
	for _, p := range f.publishers {
		p.begin(30 * time.Millisecond)
	}
}

// join lets m join its topic, and retries if necessary.
func (f *faults) join(m *member) {
	for {
		ref := m.send(m.topic, "phx_join", "{}")
		if m.wait(ref) == "ok" {
			m.joins = append(m.joins, join{ref, f.pushed()})
			return
		}
		time.Sleep(time.Second) // virtual time: the delay of phoenix.js
	}
}

func (f *faults) pushed() (marks []int) {
	for _, p := range f.publishers {
		marks = append(marks, p.pushed())
	}
	return marks
}

func (f *faults) between(minimum, maximum time.Duration) time.Duration {
	return minimum + time.Duration(f.random.Int64N(int64(maximum-minimum)))
}

// one causes one random fault, and then repairs it.
func (f *faults) one() {
	r, other := f.draw()
	e := f.edges[f.random.IntN(len(f.edges))]
	outage := f.between(10*time.Millisecond, 12*time.Second+f.parts.Extra)
	kinds := []struct {
		name string
		do   func()
	}{
		{"crash of a router", func() { f.crash(r) }},
		{"router without any connection", func() { f.isolate(r, true); time.Sleep(outage); f.isolate(r, false) }},                                             // virtual time
		{"no packets between an edge and a router", func() { f.network.cut(e.host, r.host, true); time.Sleep(outage); f.network.cut(e.host, r.host, false) }}, // virtual time
		{"no packets between two routers", func() {
			f.network.cut(other.host, r.host, true)
			time.Sleep(outage) // virtual time
			f.network.cut(other.host, r.host, false)
		}},
		{"reset connections between an edge and a router", func() { f.network.reset(e.host, r.host) }},
		{"reset connections between two routers", func() { f.network.reset(other.host, r.host) }},
		{"unreachable router", f.misconfigured},
		{"two processes with one id", func() { f.twins(r) }},
		{"restart of a router", func() { f.restart(r) }},
		{"crash of a router whose clock was ahead", func() { f.clockAhead(r) }},
	}
	k := kinds[f.random.IntN(len(kinds))]
	f.t.Logf("%s: %s, %s, %s, %s", k.name, r.id, other.id, e.id, outage)
	began := time.Now()
	var asking sync.WaitGroup
	defer asking.Wait()
	defer f.parts.Break(checker.Routers, checker.Edges)()
	f.ask(&asking, f.between(0, outage))
	k.do()
	f.converged(len(f.routers))
	f.adopted(len(f.routers))
	f.outages = append(f.outages, [2]time.Time{began, time.Now()})
}

// draw returns two different routers.
func (f *faults) draw() (a, b *routerNode) {
	order := f.random.Perm(len(f.routers))
	return f.routers[order[0]], f.routers[order[1]]
}

func (f *faults) crash(r *routerNode) {
	f.crashes = append(f.crashes, time.Now())
	f.kill(r)
	time.Sleep(f.between(0, 5*time.Second)) // virtual time
	f.addRouter(r.id)
}

// clockAhead starts a router whose clock is ahead. After a crash, the router starts again
// with the correct time, so its incarnation is smaller.
func (f *faults) clockAhead(r *routerNode) {
	f.ahead = uint64(time.Hour.Milliseconds())
	r = f.restart(r)
	f.ahead = 0
	f.converged(len(f.routers))
	f.crash(r)
}

// isolate disconnects a router from all routers, edges and gossip, or connects it again.
func (c *fleet) isolate(r *routerNode, yes bool) {
	c.partition([]*routerNode{r}, yes)
	for _, e := range c.edges {
		c.network.cut(r.host, e.host, yes)
	}
	for _, p := range c.presence {
		c.network.cut(r.host, p.host, yes)
		c.cutGossip(r.gossip, p.gossip, yes)
	}
}

// misconfigured starts a router whose gRPC port is unreachable, and stops it later.
func (f *faults) misconfigured() {
	f.names++
	r := f.addRouter(fmt.Sprint("r", f.names))
	f.network.close(r.grpc)
	time.Sleep(f.between(time.Second, 8*time.Second)) // virtual time
	r.end(f.t)
	f.forget(r)
}

// twins starts another process with the id of r, and stops r later.
func (f *faults) twins(r *routerNode) {
	f.addRouter(r.id)
	time.Sleep(f.between(time.Second, 8*time.Second)) // virtual time
	r.end(f.t)
	f.forget(r)
}

// converge waits until the fleet is stable, and lets clients rejoin after a phx_error.
func (f *faults) converge() {
	time.Sleep(2 * time.Second) // virtual time
	for _, m := range f.members {
		if len(m.payloads(m.topic, "phx_error")) >= len(m.joins) {
			f.join(m)
		}
	}
}

// halt stops the publishers, even if the test fails early.
func (f *faults) halt() {
	for _, p := range f.publishers {
		select {
		case <-p.halted:
		default:
			close(p.halt)
			<-p.halted
		}
	}
}

func (f *faults) finish() {
	time.Sleep(time.Second) // virtual time
	f.halt()
	time.Sleep(12 * time.Second) // virtual time: later, there are no replies any more, because their channels ended
	for _, m := range f.members {
		for i, p := range f.publishers {
			if p.topic == m.topic {
				f.check(m, i, p)
			}
		}
	}
	f.socketsStay()
}

// check compares the messages that m received from a publisher with the expected ones.
func (f *faults) check(m *member, i int, p *publisher) {
	f.t.Helper()
	seen, last := map[int]int{}, 0
	var late []int
	for _, n := range m.numbers(p.topic, p.event) {
		seen[n]++
		if p.acked(n) && n < last && !f.interrupted(p.time(n)) {
			late = append(late, n)
		}
		if p.acked(n) {
			last = max(last, n)
		}
	}
	if len(late) > 0 {
		f.t.Errorf("%s on %s: %d acknowledged messages arrived in the wrong order, %v", p.event, p.topic, len(late), late[:min(len(late), 10)])
	}
	for n, times := range seen {
		if times > 1 {
			f.t.Errorf("%s on %s: message %d arrived %d times", p.event, p.topic, n, times)
		}
	}
	var lost []int
	for n := 1; n <= p.pushed(); n++ {
		if !p.acked(n) || seen[n] > 0 || !m.owed(i, n, p) {
			continue
		}

		errorFollowed := slices.ContainsFunc(m.endings(p), func(last int) bool { return last > n })
		if !errorFollowed || !f.crashed(p.time(n)) {
			lost = append(lost, n)
		}
	}
	if len(lost) > 0 {
		f.t.Errorf("%s on %s: %d acknowledged messages were lost between %d and %d of %d", p.event, p.topic, len(lost), lost[0], lost[len(lost)-1], p.pushed())
	}
}

// owed reports whether m must have received message n: it had joined the topic when the
// message was published, and did not receive a phx_error at that time.
func (m *member) owed(publisher, n int, p *publisher) bool {
	at := m.endings(p)
	for j, joined := range m.joins {
		if n > joined.first[publisher] && (j >= len(at) || n <= at[j]) {
			return true
		}
	}
	return false
}

// endings returns the last message of p before each phx_error.
func (m *member) endings(p *publisher) (last []int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	newest := 0
	for _, got := range m.got {
		switch {
		case got.topic != m.topic:
		case got.event == "phx_error":
			last = append(last, newest)
		case got.event == p.event:
			var n int
			if _, err := fmt.Sscanf(got.payload, `{"n":%d}`, &n); err == nil {
				newest = max(newest, n)
			}
		}
	}
	return last
}

// crashed reports whether a message that was published at this time may have been in a
// router that crashed.
func (f *faults) crashed(published time.Time) bool {
	return slices.ContainsFunc(f.crashes, func(crash time.Time) bool { return published.Sub(crash).Abs() < 200*time.Millisecond })
}

// interrupted reports whether a message was published during a fault.
func (f *faults) interrupted(published time.Time) bool {
	return slices.ContainsFunc(f.outages, func(o [2]time.Time) bool {
		return published.After(o[0].Add(-time.Second)) && published.Before(o[1])
	})
}

// reset breaks every stream between two hosts, like a firewall that lost its state.
func (n *network) reset(a, b string) {
	n.mu.Lock()
	var ends []func()
	for c := range n.conns {
		if pair(c.from, c.to) == pair(a, b) || b == everyHost && (c.from == a || c.to == a) {
			ends = append(ends, c.abort)
		}
	}
	n.mu.Unlock()
	for _, end := range ends {
		end()
	}
}

// close makes an address refuse connections while its process runs.
func (n *network) close(address string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	delete(n.listeners, address)
}

// refuse closes an address until open is called, and breaks the streams that one host has opened to it.
func (n *network) refuse(from, address string) (open func()) {
	n.mu.Lock()
	l := n.listeners[address]
	delete(n.listeners, address)
	var ends []func()
	for c := range n.conns {
		if c.from == from && c.RemoteAddr().String() == address {
			ends = append(ends, c.abort)
		}
	}
	n.mu.Unlock()
	for _, end := range ends {
		end()
	}
	return func() {
		n.mu.Lock()
		defer n.mu.Unlock()
		n.listeners[address] = l
	}
}
