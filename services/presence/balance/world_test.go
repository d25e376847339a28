package balance

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	fleetv1 "github.com/skein-mesh/skein/proto/gen/skein/fleet/v1"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
)

// world is a minimal simulated fleet: edges follow their hints, and load balancers follow
// or ignore the weights. A tick is one second.
type world struct {
	now       time.Time
	random    *rand.Rand
	edges     []*fleetv1.Edge
	overrides *fleetv1.Overrides
	planner   *Planner
	last      Decision

	perfect bool    // load balancers use edges with the minimum weight only if there is no other edge
	ignore  bool    // load balancers ignore the weights
	sticky  float64 // share of the clients that always reach the first edge
	hidden  float64
	late    []*fleetv1.Edge    // the first edges report one tick late; these are their next reports
	moves   int                // total
	carry   map[string]float64 // moves that the rate of an edge still allows
	credit  map[string]float64 // of an edge at the load balancer
}

func newWorld(seed uint64, counts ...int) *world {
	w := &world{
		now: time.Unix(1_000_000, 0), random: rand.New(rand.NewPCG(seed, 1)),
		planner: New(Default(), "p1"), carry: map[string]float64{}, credit: map[string]float64{},
	}
	for _, c := range counts {
		w.add(c)
	}
	return w
}

// add starts a serving edge.
func (w *world) add(count int) *fleetv1.Edge {
	e := &fleetv1.Edge{
		Id: fmt.Sprintf("e%02d", len(w.edges)+1), Incarnation: uint64(w.now.UnixMilli()), Version: "1",
		State: fleetv1.EdgeState_EDGE_STATE_READY, Connections: uint64(count), Weight: 100, Polled: true,
	}
	if len(w.edges) > 0 || count > 0 {
		e.UptimeMs = 3_600_000
	}
	w.edges = append(w.edges, e)
	return e
}

// tick simulates one second.
func (w *world) tick() {
	w.now = w.now.Add(StepInterval)
	sample := Sample{At: w.now, Overrides: w.overrides}
	for _, e := range w.edges {
		e.UptimeMs += 1000
		e.WeightAgeMs += 1000
		sample.Edges = append(sample.Edges, proto.CloneOf(e))
	}
	for i := range w.late {
		sample.Edges[i], w.late[i] = w.late[i], sample.Edges[i]
	}
	w.last = w.planner.Step(sample)
	returning := 0
	for _, e := range w.edges {
		if h := w.last.Hints[e.GetId()]; h != nil {
			if h.GetWeight() != e.GetWeight() {
				e.Weight, e.WeightAgeMs = h.GetWeight(), 0
			}
			e.Rebalancing = h.Rebalancing
			returning += w.move(e, h)
		}
	}
	for range returning {
		if w.random.Float64() >= w.hidden {
			w.arrive()
		}
	}
}

// move closes connections as a hint requires, and returns their number.
func (w *world) move(e *fleetv1.Edge, h *meshv1.Hint) int {
	w.carry[e.GetId()] += h.GetRate()
	n := int(min(float64(h.GetMovedUntil()-min(e.GetMoved(), h.GetMovedUntil())), w.carry[e.GetId()], float64(e.GetConnections())))
	w.carry[e.GetId()] = min(w.carry[e.GetId()]-float64(n), 1)
	e.Moved += uint64(n)
	e.Connections -= uint64(n)
	w.moves += n
	return n
}

// arrive connects one client with smooth weighted round robin, as in HAProxy and nginx.
func (w *world) arrive() {
	if w.sticky > 0 && w.random.Float64() < w.sticky {
		w.edges[0].Connections++
		w.edges[0].Opened++
		return
	}
	weight := func(e *fleetv1.Edge) float64 {
		switch {
		case e.GetState() != fleetv1.EdgeState_EDGE_STATE_READY:
			return 0
		case w.ignore:
			return 1
		case w.perfect && e.GetWeight() == floor:
			return 1e-9
		}
		return float64(e.GetWeight())
	}
	var next *fleetv1.Edge
	sum := 0.0
	for _, e := range w.edges {
		if weight(e) == 0 {
			continue
		}
		sum += weight(e)
		w.credit[e.GetId()] += weight(e)
		if next == nil || w.credit[e.GetId()] > w.credit[next.GetId()] {
			next = e
		}
	}
	if next != nil {
		w.credit[next.GetId()] -= sum
		next.Connections++
		next.Opened++
	}
}

// until simulates until the planner has nothing to do. It returns false after the given
// number of seconds.
func (w *world) until(seconds int) bool {
	for range seconds {
		w.tick()
		if w.last.Hints != nil && w.last.Status.GetPhase() == fleetv1.Phase_PHASE_BALANCED {
			return true
		}
	}
	return false
}

// surplus returns the minimum number of moves to balance the edges by their capacity.
func (w *world) surplus() int {
	total := 0
	var have []int
	var weights []float64
	for _, e := range w.edges {
		have = append(have, int(e.GetConnections()))
		weights = append(weights, float64(max(e.GetCapacity(), 1)))
		total += int(e.GetConnections())
	}
	sum := 0
	for i, target := range apportion(total, weights, have) {
		sum += max(0, have[i]-target)
	}
	return sum
}

// counts returns the connections of every edge.
func (w *world) counts() []int {
	var counts []int
	for _, e := range w.edges {
		counts = append(counts, int(e.GetConnections()))
	}
	return counts
}

// spreadOf returns the difference between the largest and the smallest number of
// connections.
func (w *world) spreadOf() int { return slices.Max(w.counts()) - slices.Min(w.counts()) }

// restart drains an edge over some seconds, and starts it again as another release. It
// returns how many clients had to reconnect.
func (w *world) restart(e *fleetv1.Edge, seconds int, next release) int {
	e.State = fleetv1.EdgeState_EDGE_STATE_DRAINING
	for range 3 { // until load balancers notice
		w.tick()
	}
	moves := int(e.GetConnections())
	for left := seconds; left > 0; left-- {
		for range int(e.GetConnections()) / left {
			e.Connections--
			w.arrive()
		}
		w.tick()
	}
	e.State, e.Incarnation = fleetv1.EdgeState_EDGE_STATE_READY, uint64(w.now.UnixMilli())
	e.Version, e.Revision = next.version, next.revision
	e.UptimeMs, e.Opened, e.Moved, e.Weight, e.WeightAgeMs = 0, 0, 0, 100, 0
	for range 10 { // an orchestrator waits until the edge has been ready for a while
		w.tick()
	}
	return moves
}

// replacePlanner replaces the planner with that of another instance.
func (w *world) replacePlanner(id string) { w.planner = New(Default(), id) }
