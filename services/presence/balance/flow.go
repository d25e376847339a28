package balance

import (
	"time"

	fleetv1 "github.com/skein-mesh/skein/proto/gen/skein/fleet/v1"
)

// flow tracks recent moves and new connections. It estimates how many moved clients have
// reconnected, and whether load balancers follow the weights.
type flow struct {
	last  map[string]counters // by edge id
	ticks []tick              // oldest first; all but the first are within the window

	// Measurement of how load balancers follow the weights.
	high, low float64 // new connections of edges with a high weight, and with the minimum weight; since the last result
	expected  float64 // new connections that edges with a high weight should have received
	effect    weightEffect
	measured  float64 // measured share of new connections on edges with a high weight, at the last result
	wanted    float64 // expected share at the last result
}

// counters contains the counters of one incarnation of an edge.
type counters struct {
	incarnation   uint64
	moved, opened uint64
}

// tick contains a sample and the changes since the previous sample.
type tick struct {
	at            time.Time
	connections   map[string]int // by edge id
	moved, opened map[string]int // by edge id; without zeros
}

// lateReturn is the time until the reports of both edges show a moved client, even if it
// reconnects immediately.
const lateReturn = 2 * time.Second

// step processes a sample.
func (f *flow) step(at time.Time, edges []*fleetv1.Edge, window time.Duration) {
	t := tick{at: at, connections: map[string]int{}, moved: map[string]int{}, opened: map[string]int{}}
	latest := make(map[string]counters, len(edges))
	for _, e := range edges {
		now := counters{e.GetIncarnation(), e.GetMoved(), e.GetOpened()}
		latest[e.GetId()] = now
		before, known := f.last[e.GetId()]
		if !known || before.incarnation != now.incarnation {
			before = now
			if f.last != nil && known { // the previous incarnation was counted, so all connections of the new one are new
				before = counters{}
			}
		}
		t.connections[e.GetId()] = int(min(e.GetConnections(), maxCount))
		if n := grown(before.moved, now.moved); n > 0 {
			t.moved[e.GetId()] = n
		}
		if n := grown(before.opened, now.opened); n > 0 {
			t.opened[e.GetId()] = n
		}
	}
	f.last = latest
	f.ticks = append(f.ticks, t)
	for len(f.ticks) > 1 && at.Sub(f.ticks[1].at) > window {
		f.ticks = f.ticks[1:]
	}
}

// grown returns the increase of a counter, or 0 if the counter was reset.
func grown(before, now uint64) int {
	if now <= before {
		return 0
	}
	return int(min(now-before, maxCount))
}

// arriving returns the number of connections opened since the last sample. Reports are up
// to a second old. While many clients connect, edges therefore seem to differ by up to
// this number, even if load balancers distribute the clients evenly.
func (f *flow) arriving() int {
	total := 0
	for _, n := range f.ticks[len(f.ticks)-1].opened {
		total += n
	}
	return total
}

// away returns how many moved connections of a pool have not reconnected. After the
// window they count as gone.
func (f *flow) away(p *pool) int {
	moved, _, missing := f.since(p.nodes)
	return min(moved, missing)
}

// returned returns how many connections were moved before the last [lateReturn], and how
// many of these have reconnected.
func (f *flow) returned(nodes []*node) (moved, back int) {
	moved, recent, missing := f.since(nodes)
	moved -= recent
	return moved, moved - min(moved, max(0, missing-recent))
}

// since returns the number of connections that the edges moved within the window, the
// part of them in the last [lateReturn], and how many connections are missing compared
// with the time before the first of these moves.
//
// A moved client that reconnects looks like a new client. Only the total number of
// connections shows that it has reconnected, independent of the usual rate of new
// clients.
func (f *flow) since(nodes []*node) (moved, recent, missing int) {
	sum := func(counts map[string]int) (total int) {
		for _, n := range nodes {
			total += counts[n.GetId()]
		}
		return total
	}
	before, latest := 0, f.ticks[len(f.ticks)-1]
	for i, t := range f.ticks[1:] {
		n := sum(t.moved)
		if n > 0 && moved == 0 {
			before = sum(f.ticks[i].connections)
		}
		moved += n
		if latest.at.Sub(t.at) < lateReturn {
			recent += n
		}
	}
	if moved == 0 {
		return 0, 0, 0
	}
	return moved, recent, max(0, before-sum(latest.connections))
}

// respond counts where the latest clients connected. With enough clients, it decides
// whether load balancers follow the weights. Edges with the minimum weight should receive
// few clients.
func (f *flow) respond(p *pool) {
	opened := f.ticks[len(f.ticks)-1].opened
	var high, low, favoured, all float64
	for _, n := range p.nodes {
		all += float64(n.GetWeight())
		if n.GetWeight() > floor {
			high += float64(opened[n.GetId()])
			favoured += float64(n.GetWeight())
		} else {
			low += float64(opened[n.GetId()])
		}
	}
	if favoured == 0 || favoured == all {
		return // all edges have a similar weight, so the distribution shows nothing
	}
	f.high, f.low, f.expected = f.high+high, f.low+low, f.expected+(high+low)*favoured/all
	if f.high+f.low < evidence {
		return
	}
	f.effect, f.measured, f.wanted = followed, f.high/(f.high+f.low), f.expected/(f.high+f.low)
	if f.measured < f.wanted*response {
		f.effect = ignored
	}
	f.high, f.low, f.expected = 0, 0, 0
}

// weightEffect is the measured effect of weights on load balancers.
type weightEffect uint8

const (
	unknown  weightEffect = iota
	followed              // load balancers follow the weights
	ignored               // load balancers ignore the weights
)

const (
	evidence = 40  // number of new connections for a reliable result
	response = 0.6 // minimum ratio of the measured and the expected share, if load balancers follow the weights
)
