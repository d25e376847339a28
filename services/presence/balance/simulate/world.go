package simulate

import (
	"fmt"
	"math"
	"math/rand/v2"
	"time"

	fleetv1 "github.com/skein-mesh/skein/proto/gen/skein/fleet/v1"
)

// step is the length of a simulation step.
const step = 100 * time.Millisecond

// epoch returns the start of virtual time.
func epoch() time.Time { return time.Date(2026, time.January, 1, 0, 0, 0, 0, time.UTC) }

// world is the state of the fleet, the load balancers and the clients.
type world struct {
	// Static after construction.
	options Options
	random  *rand.Rand

	// State.
	now       time.Duration
	steps     int
	edges     []*edge
	balancers []*balancer
	clients   []*client
	away      agenda // connection attempts
	expiring  agenda // ends of lifetimes; order is the seq of the connection
	overrides *fleetv1.Overrides
	connects  uint64  // last sequence number of a connection or a scheduled attempt
	coming    float64 // fraction of the next new client
	leaving   float64
	strength  int     // number of edges that the scenario expects
	cost      float64 // CPU of one connection, as a share of an edge's limit
	tally     tally
}

// newWorld returns a fleet that has been running for a long time: ready edges, connected
// clients, and load balancers that know all edges.
func newWorld(o Options) (*world, error) {
	counts, err := o.counts()
	if err != nil {
		return nil, fmt.Errorf("connections: %w", err)
	}

	random := rand.New(rand.NewPCG(o.Seed, 0x736b65696e)) //nolint:gosec // runs must be reproducible
	w := &world{options: o, random: random, tally: newTally()}
	for range o.Count {
		w.balancers = append(w.balancers, &balancer{policy: choose(policies(), o.Policy), inter: o.AgentInter, random: random})
	}
	if total := sum(counts); total > 0 {
		w.cost = o.Load * float64(len(counts)) / float64(total)
	}

	for i := range counts {
		e := w.join(fmt.Sprintf("edge-%d", i+1), "blue", "1")
		e.state, e.began = ready, -24*time.Hour
		for _, b := range w.balancers {
			b.servers[i].weight = 100
		}
	}

	for i, n := range counts {
		for range n {
			c := &client{hidden: random.Float64() < o.Hidden}
			w.clients = append(w.clients, c)
			b := w.balancers[random.IntN(len(w.balancers))]
			b.servers[i].connections++
			w.assign(c, w.edges[i], b)
		}
	}

	w.strength = len(w.edges)
	w.tally.begin(w)
	return w, nil
}

func sum(values []int) int {
	total := 0
	for _, v := range values {
		total += v
	}
	return total
}

// join adds an edge that starts now.
func (w *world) join(id, group, version string) *edge {
	capacities := w.options.capacities(len(w.edges) + 1)
	e := &edge{
		id: id, group: group, capacity: capacities[len(w.edges)], cost: w.cost,
		phase: time.Duration(w.random.IntN(int(time.Second/step))) * step,
	}
	e.boot(version, w.now)

	w.edges = append(w.edges, e)
	for _, b := range w.balancers {
		b.meet(e, w.now)
	}
	return e
}

// assign connects a client to an edge.
func (w *world) assign(c *client, e *edge, via *balancer) {
	w.connects++
	c.edge = e
	c.via = via
	c.epoch = via.epoch
	c.seq = w.connects
	c.attempts = 0

	e.count++
	e.opened++
	if c.hidden {
		e.hidden.push(c)
	} else {
		e.shown.push(c)
	}

	if w.options.MaxLifetime > 0 {
		left := float64(w.options.MaxLifetime) * (0.9 + 0.2*w.random.Float64())
		if w.now == 0 {
			left *= w.random.Float64() // the first connections have any age
		}
		w.expiring.add(appointment{at: w.now + time.Duration(left), order: c.seq, client: c})
	}
}

// expire closes the connections that have reached their lifetime. As with real edges, the
// planner does not count them as moves.
func (w *world) expire() {
	for end := range w.expiring.due(w.now) {
		if c := end.client; c.edge != nil && c.seq == end.order {
			w.release(c)
			c.closes++
			w.tally.moved++
			w.tally.maxPerClient = max(w.tally.maxPerClient, c.closes)
			w.reconnect(c)
		}
	}
}

// release disconnects a client.
func (w *world) release(c *client) {
	c.via.closed(c.edge, c.epoch)
	c.edge.count--
	c.edge = nil
}

// advance simulates one step.
func (w *world) advance() {
	w.now += step
	w.steps++

	for _, e := range w.edges {
		e.arrivals.turn(w.steps)
		e.moves.turn(w.steps)
		w.live(e)
	}
	for _, b := range w.balancers {
		b.poll(w.now)
	}

	w.traffic()
	w.expire()
	for attempt := range w.away.due(w.now) {
		w.connect(attempt.client)
	}

	w.tally.record(w)
}

// live simulates one step of an edge.
func (w *world) live(e *edge) {
	if e.state == gone {
		return
	}

	if e.state == starting && w.now >= e.began+w.options.Boot {
		e.state = ready
	}
	e.follow(w.now)

	if e.state == draining && w.now >= e.drainFrom {
		for e.count > 0 {
			due := e.close.take(w.now, e.drainPerSecond, 1)
			if !due {
				break
			}
			w.shed(e, 1, false, &w.tally.drained)
		}
		if e.count == 0 && e.stops {
			e.state = gone
			return
		}
	}

	for e.mayMove(w.now, 0.5+w.random.Float64()) {
		e.moves.add(w.steps)
		w.shed(e, 1, true, &w.tally.moved)
	}

	if w.now%time.Second == e.phase {
		e.report(w.now)
	}
}

// shed closes n connections of an edge, and adds them to counter. With careful, it closes visible tabs first.
// phoenix.js waits 11 ms before it reconnects, so these clients reconnect in the same step, except those with a hidden
// tab.
func (w *world) shed(e *edge, n int, careful bool, counter *int) {
	for range n {
		c, ok := e.nextToClose(careful)
		if !ok {
			return
		}

		w.release(c)
		c.closes++
		*counter++
		if counter == &w.tally.moved { // an edge reports only its moves, not the closes of a drain or a crash
			e.moved++
		}
		w.tally.closed(w.now, c)
		w.reconnect(c)
	}
}

// reconnect schedules the reconnect of a client after the server closed its connection.
func (w *world) reconnect(c *client) {
	switch {
	case !c.hidden:
		w.later(c, 0)
	case w.options.ShownAfter > 0:
		c.hidden = false
		w.later(c, time.Duration(w.random.ExpFloat64()*float64(w.options.ShownAfter)))
	default:
		w.tally.never++
		c.left = true
	}
}

// later schedules a connection attempt.
func (w *world) later(c *client, wait time.Duration) {
	w.connects++
	w.away.add(appointment{at: w.now + wait, order: w.connects, client: c})
}

// connect is one connection attempt of a client.
func (w *world) connect(c *client) {
	if c.left {
		return
	}

	b := w.balancers[w.random.IntN(len(w.balancers))]
	e := b.connect(w.now)
	if e == nil {
		w.tally.refused++
		c.attempts++
		w.later(c, backoff(c.attempts))
		return
	}

	w.assign(c, e, b)
	e.arrivals.add(w.steps)
}

// traffic adds new clients and removes others.
func (w *world) traffic() {
	// The random factor is between 0 and 2, so the average rate is the configured one.
	w.coming += w.options.Coming * step.Seconds() * 2 * w.random.Float64()
	for ; w.coming >= 1; w.coming-- {
		c := &client{hidden: w.random.Float64() < w.options.Hidden}
		w.clients = append(w.clients, c)
		w.connect(c)
	}

	w.leaving += w.options.Leaving * step.Seconds() * 2 * w.random.Float64()
	for ; w.leaving >= 1; w.leaving-- {
		w.leave()
	}
}

// leave removes one connected client at random.
func (w *world) leave() {
	for range 100 { // gives up if almost no client is connected
		if len(w.clients) == 0 {
			return
		}
		i := w.random.IntN(len(w.clients))
		c := w.clients[i]
		if c.edge == nil && !c.left {
			continue
		}

		last := len(w.clients) - 1
		w.clients[i] = w.clients[last]
		w.clients = w.clients[:last]
		if c.edge != nil {
			w.release(c)
			c.left = true
			return
		}
	}
}

// kill stops an edge without a drain.
func (w *world) kill(e *edge) {
	e.state = gone
	w.shed(e, e.count, false, &w.tally.lost)
}

// serving returns the edges that are ready or starting.
func (w *world) serving() []*edge {
	var all []*edge
	for _, e := range w.edges {
		if e.state == ready || e.state == starting {
			all = append(all, e)
		}
	}
	return all
}

// connected returns the number of connections of the given edges.
func connected(edges []*edge) int {
	total := 0
	for _, e := range edges {
		total += e.count
	}
	return total
}

// load returns the load of an edge as a multiple of its load in a balanced fleet.
func (w *world) load(e *edge) float64 {
	total := connected(w.edges)
	capacity := 0
	if total == 0 {
		return 0
	}

	for _, other := range w.edges {
		capacity += other.capacity
	}
	// The balanced fleet has w.strength edges of the mean capacity, so e would have total*e.capacity/(mean*w.strength)
	// connections.
	mean := float64(capacity) / float64(len(w.edges))
	return float64(e.count) * mean * float64(w.strength) / (float64(total) * float64(e.capacity))
}

// balanced reports whether all serving edges have their share, and the remaining edges have
// no connections.
func (w *world) balanced() bool {
	edges := w.serving()
	total := connected(w.edges)
	if len(edges) == 0 || connected(edges) < total {
		return false
	}

	for i, share := range shares(edges, total) {
		if off := math.Abs(float64(edges[i].count - share)); off > max(1, near*float64(share)) {
			return false
		}
	}
	return true
}

// shares splits total in proportion to the capacities, with the largest remainder method.
func shares(edges []*edge, total int) []int {
	sum := 0
	for _, e := range edges {
		sum += e.capacity
	}

	targets := make([]int, len(edges))
	left := total
	for i, e := range edges {
		targets[i] = total * e.capacity / sum
		left -= targets[i]
	}

	for ; left > 0; left-- {
		best := 0
		for i, e := range edges {
			remainder := total*e.capacity - targets[i]*sum
			largest := total*edges[best].capacity - targets[best]*sum
			if remainder > largest {
				best = i
			}
		}
		targets[best]++
	}
	return targets
}

// surplus returns the number of connections above the shares. This is the minimum number
// of moves.
func surplus(edges []*edge) int {
	targets := shares(edges, connected(edges))
	over := 0
	for i, e := range edges {
		over += max(0, e.count-targets[i])
	}
	return over
}
