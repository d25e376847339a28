package balance

import (
	"maps"
	"slices"
	"time"

	fleetv1 "github.com/skein-mesh/skein/proto/gen/skein/fleet/v1"
)

// flow tracks recent moves and new connections. It estimates how many moved clients have
// reconnected, and whether load balancers follow the weights.
type flow struct {
	last   map[string]counters // by edge id
	ticks  []tick              // oldest first; all but the first are within the window
	series series

	// Measurement of how load balancers follow the weights.
	high, low float64 // new connections of edges with a high weight, and with the minimum weight; since the last result
	expected  float64 // new connections that edges with a high weight should have received
	effect    weightEffect
	measured  float64 // measured share of new connections on edges with a high weight, while effect is ignored
	wanted    float64 // expected share at the same time

	favoured  map[string]*fleetv1.Edge // the serving edges with a high weight in the previous step, by id/incarnation
	suspicion *suspicion               // nil without one
}

// suspicion is an unconfirmed measurement which says that load balancers ignore the weights. The cause could also be a
// crashed edge with a high weight: load balancers avoid it, while its last report stays valid for some seconds. So the
// measurement counts only when all favoured edges have reported again.
type suspicion struct {
	measured, wanted float64
	awaited          map[string]*fleetv1.Edge // favoured edges without a newer report, and their report at that time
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
			before = now                // the counters of an edge that is new to the planner show no change yet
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
	if len(f.ticks) > 1 { // the first sample can contain arrivals whose moves are in the second one
		f.series.step(f.ticks[len(f.ticks)-1], t, window)
	}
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

// leaving returns by how many connections the edges have shrunk within the last [Lease], the age of the oldest report.
// When many clients leave together, edges seem to differ by up to this number, because they report at different times.
func (f *flow) leaving() int {
	latest := f.ticks[len(f.ticks)-1]
	before := f.ticks[max(0, len(f.ticks)-1-int(Lease/StepInterval))]

	fall := 0
	for id, now := range latest.connections {
		fall += before.connections[id] - now
	}

	return max(fall, 0)
}

// away returns how many moved connections of a pool have not reconnected. They count as gone
// when their [series] ends.
//
// A moved client that reconnects looks like a new client, so there are two estimates. Each is
// too low in some fleets, and low targets cause moves that must be undone:
//   - The moves of the series that no new connection has followed. New clients hide these.
//   - The fall of the total within the window. It omits the clients that were already away
//     at the start of a span. An older total would count the clients that have left by themselves.
func (f *flow) away(p *pool) int {
	away := max(0, sumOf(p.nodes, f.series.moved)-sumOf(p.nodes, f.series.opened))
	for _, s := range f.spans(p.nodes) {
		away = max(away, min(s.moved, s.missing))
	}
	return away
}

// returned returns how many connections were moved before the last [lateReturn], and how
// many of these have reconnected.
func (f *flow) returned(nodes []*node) (moved, back int) {
	spans := f.spans(nodes)
	if len(spans) == 0 {
		return 0, 0
	}
	s := spans[0]
	moved = s.moved - s.recent
	stillAway := max(0, s.missing-s.recent) // the recent moves are expected to be missing
	return moved, moved - min(moved, stillAway)
}

// arrived returns the number of connections that some edges have opened within the window.
func (f *flow) arrived(nodes []*node) (total int) {
	for _, t := range f.ticks[1:] {
		total += sumOf(nodes, t.opened)
	}
	return total
}

// span is the time from a tick with moves until now.
type span struct {
	moved   int
	recent  int // moves in the last [lateReturn]
	missing int // connections, compared with the time before the span
}

// spans returns the spans of some edges within the window, the longest first.
func (f *flow) spans(nodes []*node) []span {
	var spans []span
	var s span
	latest := f.ticks[len(f.ticks)-1]
	now := sumOf(nodes, latest.connections)
	for i, t := range slices.Backward(f.ticks[1:]) {
		n := sumOf(nodes, t.moved)
		if n == 0 {
			continue
		}
		s.moved += n
		if latest.at.Sub(t.at) < lateReturn {
			s.recent += n
		}
		s.missing = max(0, sumOf(nodes, f.ticks[i].connections)-now) // f.ticks[i] is the tick before t
		spans = append(spans, s)
	}
	slices.Reverse(spans)
	return spans
}

// sumOf adds the counts of some edges.
func sumOf(nodes []*node, counts map[string]int) (total int) {
	for _, n := range nodes {
		total += counts[n.GetId()]
	}
	return total
}

// confirm discards the measurement if an edge with a high weight has vanished. It accepts a [suspicion] once all these
// edges have sent a newer report.
func (f *flow) confirm(nodes []*node) {
	running, before := map[string]*fleetv1.Edge{}, f.favoured
	f.favoured = map[string]*fleetv1.Edge{}
	for _, n := range nodes {
		running[incarnationOf(n)] = n.Edge
		if n.serving && n.GetWeight() > floor {
			f.favoured[incarnationOf(n)] = n.Edge
		}
	}

	for process := range before {
		if running[process] == nil {
			f.high, f.low, f.expected = 0, 0, 0
			f.suspicion = nil
		}
	}

	s := f.suspicion
	if s == nil {
		return
	}
	maps.DeleteFunc(s.awaited, func(process string, report *fleetv1.Edge) bool {
		return running[process].GetUptimeMs() > report.GetUptimeMs()
	})
	if len(s.awaited) == 0 {
		f.effect, f.measured, f.wanted = ignored, s.measured, s.wanted
		f.suspicion = nil
	}
}

// measure counts where the latest clients connected. With enough clients, it decides
// whether load balancers follow the weights. Edges with the minimum weight should receive
// few clients.
func (f *flow) measure(p *pool) {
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

	measured, wanted := f.high/(f.high+f.low), f.expected/(f.high+f.low)
	switch {
	case measured >= wanted*followedRatio:
		f.effect, f.suspicion = followed, nil
	case f.suspicion == nil:
		f.suspicion = &suspicion{measured: measured, wanted: wanted, awaited: maps.Clone(f.favoured)}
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
	evidence      = 40  // number of new connections for a reliable result
	followedRatio = 0.6 // minimum ratio of the measured and the expected share, if load balancers follow the weights
)
