package edge

import (
	"net"
	"sync/atomic"
	"time"

	"go.opentelemetry.io/otel/metric"

	"github.com/skein-mesh/skein/internal/cluster"
	"github.com/skein-mesh/skein/internal/proc"
	"github.com/skein-mesh/skein/pkg/metrics"
	"github.com/skein-mesh/skein/pkg/version"
	fleetv1 "github.com/skein-mesh/skein/proto/gen/skein/fleet/v1"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
	"github.com/skein-mesh/skein/services/edge/internal/drain"
	"github.com/skein-mesh/skein/services/edge/internal/hints"
)

// balancing follows the hints of the planner and the overrides of operators, and derives the weight for load balancers.
// The weight is 0 exactly while the edge drains. Otherwise it is at least [hints.MinWeight]. All methods may be called
// concurrently.
type balancing struct {
	// Static after [New].
	hints       *hints.Hints
	agent       *Agent // nil if the agent-check is off
	address     string // where load balancers reach the edge
	drain       *drain.Drain
	overload    *overload
	loops       *proc.Loops
	unreachable func() (routers []string, changed time.Time)

	// weightSent is when a presence instance last reported that it sends the weight to load balancers; nil for never.
	weightSent atomic.Pointer[time.Time]
}

// handleReportResponse processes the response of a presence instance to a load report.
func (b *balancing) handleReportResponse(from string, r *meshv1.ReportResponse) {
	now := time.Now()
	b.hints.Take(from, r, now)
	if r.GetPolled() { // A load balancer such as Envoy gets the weights from this instance, not from the agent port.
		b.weightSent.Store(&now)
	}
	b.followHints()
}

// followHints starts or ends the drain and the moves that the latest hints and overrides want.
func (b *balancing) followHints() {
	b.drain.Set(drain.Order, b.hints.Drained())
	b.drain.Wake()
}

// Overrides implements [uplink.Overrides]. Routers pass overrides from edge to edge, so that an edge learns them even
// without a presence instance.
func (b *balancing) Overrides() *fleetv1.Overrides { return b.hints.Overrides() }

// Learn implements [uplink.Overrides].
func (b *balancing) Learn(o *fleetv1.Overrides, now time.Time) {
	b.hints.Learn(o, now)
	b.followHints()
}

// moveTarget returns how many connections hints want to move in total, and the rate.
func (b *balancing) moveTarget(now time.Time) (movedUntil uint64, rate float64) {
	a := b.hints.Advice(now)
	return a.MovedUntil, a.Rate
}

// agentStatus returns the current status for load balancers. A weight of 0 asks them to send no new clients.
//
// The status also says since when the weight has applied, because the planner waits until load balancers have had
// time to read a minimum weight. Several inputs determine the weight, so the latest change of any of them counts.
func (b *balancing) agentStatus(now time.Time) agentStatus {
	draining, since := b.drain.Draining()
	if draining {
		return agentStatus{since: since}
	}

	overloadChanged, full := b.overload.status()
	if full == nil {
		full = b.loops.Check() // a stuck edge accepts no clients either
	}
	if full != nil {
		// The planner moves clients away from edges with the minimum weight.
		return agentStatus{weight: hints.MinWeight, since: overloadChanged, full: true}
	}

	// The advised weight has applied only since the last drain or overload ended.
	if overloadChanged.After(since) {
		since = overloadChanged
	}

	advice := b.hints.Advice(now)
	status := agentStatus{weight: advice.Weight, since: advice.Since}
	unreachable, reachChanged := b.unreachable()
	if len(unreachable) > 0 {
		status.weight = max(status.weight/partlyServing, hints.MinWeight)
	}

	for _, change := range []time.Time{since, reachChanged} {
		if change.After(status.since) { // the previous weight was different
			status.since = change
		}
	}
	return status
}

// partlyServing divides the weight of an edge that cannot reach a router, because the
// topics of this router fail there. Dividing keeps the ratio between such edges: if no edge
// can reach the router, new clients are distributed as before.
const partlyServing = 10

// weightRead returns when a load balancer last received the weight, from the agent port or
// from a presence instance.
func (b *balancing) weightRead() (at time.Time, ok bool) {
	if b.agent != nil {
		at, ok = b.agent.Polled()
	}
	if sent := b.weightSent.Load(); sent != nil && sent.After(at) {
		return *sent, true
	}
	return at, ok
}

// address returns where load balancers reach the edge. Without a private address, this is
// the address on which the edge listens.
func (b Balance) address(listen net.Addr) string {
	if address, err := cluster.Reachable(listen, b.Advertise); err == nil {
		return address
	}
	return listen.String()
}

// observe registers the metrics of the weight and the hints.
func (b *balancing) observe(meter metric.Meter) error {
	all := metrics.New(meter)
	weight := all.Gauge("skein.edge.weight", "%", "Weight that the edge reports to load balancers, in percent; 0 while the edge drains.")
	followed := all.Gauge("skein.edge.hints.followed", "", "1 while the edge follows a planner, otherwise 0.")
	checks := all.Counter("skein.edge.agent.checks", "", "Times that load balancers read the weight on the agent port.")

	return all.Observe(func(o metric.Observer) {
		now := time.Now()
		metrics.Int(o, weight, int64(b.agentStatus(now).weight))
		metrics.Bool(o, followed, b.hints.Advice(now).Planner != "")
		if b.agent != nil {
			metrics.Int(o, checks, b.agent.checks.Load())
		}
	})
}

// sample returns the load report, without the fields that the reporter adds.
func (e *Edge) sample() *fleetv1.Edge {
	now := time.Now()
	stats, status := e.hub.Stats(), e.balancing.agentStatus(now)
	view, _ := e.uplink.View()
	unreachable, _ := e.uplink.Unreachable()
	moved := e.drain.Moved() // read before the connections, so that a concurrent move is counted

	edge := &fleetv1.Edge{
		Id:          e.cfg.ID,
		Incarnation: e.incarnation,
		Version:     version.Version,
		State:       e.state(),
		Address:     e.balancing.address,
		Connections: uint64(e.clients.open()), //nolint:gosec // not negative
		Channels:    uint64(max(stats.Subscribers, 0)),
		Topics:      uint64(max(stats.Topics, 0)),
		Deliveries:  stats.Delivered,
		Publishes:   e.uplink.Published(),
		View:        view,
		Group:       e.current().Group,
		Revision:    e.cfg.Revision,
		Capacity:    uint32(e.current().Capacity), //nolint:gosec // of a valid configuration
		UptimeMs:    millis(now.Sub(e.startTime)),
		Opened:      e.clients.opened(),
		Moved:       moved,
		Weight:      status.weight,
		Full:        status.full,
		WeightAgeMs: millis(now.Sub(status.since)),
		Planner:     e.balancing.hints.Advice(now).Planner,
		Rebalancing: e.balancing.hints.Rebalancing(),
		Overrides:   e.balancing.hints.Overrides(),

		OpenedForRejection: e.clients.explained.Load(),
		UnreachableRouters: unreachable,
		Pace:               e.pace(now),
	}
	if at, ok := e.balancing.weightRead(); ok {
		edge.Polled = true
		edge.PollAgeMs = millis(now.Sub(at))
	}
	return edge
}

// millis converts a duration to milliseconds. Negative values, from changes of the clock,
// become 0.
func millis(d time.Duration) uint64 { return uint64(max(d.Milliseconds(), 0)) }

func (e *Edge) state() fleetv1.EdgeState {
	draining, _ := e.drain.Draining()
	switch {
	case draining:
		return fleetv1.EdgeState_EDGE_STATE_DRAINING
	case e.uplink.Ready():
		return fleetv1.EdgeState_EDGE_STATE_READY
	default:
		return fleetv1.EdgeState_EDGE_STATE_STARTING
	}
}
