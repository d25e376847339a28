package simulate

import (
	"math"
	"slices"
	"time"
)

// strategy decides every second which connections are closed.
type strategy interface {
	step(w *world)
}

func strategies() []named[func(Options) strategy] {
	return []named[func(Options) strategy]{
		{"skein", "the planner of Skein: moves the exact surplus, after load balancers had time to read new weights", func(o Options) strategy { return newPlanners(o) }},
		{"drain", "no rebalancing: edges only drain when they stop", func(Options) strategy { return idle{} }},
		{"own-share", "no planner: each edge sets its weight and closes its surplus by the average of the fleet", func(o Options) strategy { return ownShare{o.Settings} }},
		{"half", "when an edge joins, all other edges immediately close half of their connections", func(Options) strategy { return &half{} }},
		{"threshold", "edges that are 20 % above the average close 0.5 % of the average every second, as Piko does", func(Options) strategy { return threshold{over: 0.2} }},
		{"narrow", "the same for edges that are 2 % above the average", func(Options) strategy { return threshold{over: 0.02} }},
		{"once", "when an edge joins, each edge closes its surplus once within 30 s, as nats server cluster balance does", func(Options) strategy { return &once{} }},
		{"surplus", "edges above the average close 1 % of their connections every second until 2 % are left, without weights", func(Options) strategy { return exact{} }},
	}
}

// idle closes no connections.
type idle struct{}

func (idle) step(*world) {}

// joined counts the edges that are new since its last call, and known to load balancers.
type joined struct{ known map[string]uint64 }

// introduction is the time after which load balancers know a new edge.
const introduction = 10 * time.Second

func (j *joined) count(w *world) int {
	first := j.known == nil
	n := 0
	if first {
		j.known = map[string]uint64{}
	}

	for _, e := range w.edges {
		introduced := e.state == ready && w.now >= e.began+introduction
		if introduced && j.known[e.id] != e.incarnation {
			j.known[e.id] = e.incarnation
			n++
		}
	}

	if first {
		return 0
	}
	return n
}

// half closes half of the connections when an edge joins.
type half struct{ joined joined }

func (h *half) step(w *world) {
	newEdges := h.joined.count(w)
	if newEdges == 0 {
		return
	}

	shed := map[*edge]int{}
	for _, e := range w.edges {
		if e.state == ready {
			shed[e] = e.count / 2
		}
	}

	for _, e := range w.edges {
		w.shed(e, shed[e], false, &w.tally.moved)
	}
}

// threshold closes connections of edges above a threshold.
type threshold struct{ over float64 }

func (t threshold) step(w *world) {
	const (
		shed    = 0.005 // of the average, per second
		minimum = 50    // minimum connections of an edge that closes some
	)

	mean := average(w)
	for _, e := range readyEdges(w) {
		count := float64(e.count)
		if e.count < minimum || count <= mean*(1+t.over) {
			continue
		}
		w.shed(e, int(min(count*(count-mean)/mean, math.Ceil(shed*mean))), false, &w.tally.moved)
	}
}

// once computes the surplus when an edge joins, and closes it without checking the
// result.
type once struct {
	joined joined
	left   map[*edge]int
	rate   map[*edge]int
}

func (o *once) step(w *world) {
	const seconds = 30
	newEdges := o.joined.count(w)
	if newEdges > 0 {
		o.left, o.rate = map[*edge]int{}, map[*edge]int{}
		edges := readyEdges(w)
		mean := int(math.Ceil(average(w)))
		for _, e := range edges {
			o.left[e] = max(0, e.count-mean)
			o.rate[e] = (o.left[e] + seconds - 1) / seconds
		}
	}

	for _, e := range readyEdges(w) {
		if n := min(o.left[e], o.rate[e]); n > 0 {
			o.left[e] -= n
			w.shed(e, n, false, &w.tally.moved)
		}
	}
}

// exact closes the current surplus.
type exact struct{}

func (exact) step(w *world) {
	const (
		pace = 0.01 // share of its connections per second
		band = 0.02
	)

	mean := average(w)
	for _, e := range readyEdges(w) {
		if over := float64(e.count) - mean; over > band*mean {
			w.shed(e, int(min(over, math.Ceil(pace*float64(e.count)))), false, &w.tally.moved)
		}
	}
}

func readyEdges(w *world) []*edge {
	return slices.DeleteFunc(slices.Clone(w.edges), func(e *edge) bool { return e.state != ready })
}

// average returns the average number of connections of the ready edges.
func average(w *world) float64 {
	edges := readyEdges(w)
	return float64(connected(edges)) / float64(max(1, len(edges)))
}
