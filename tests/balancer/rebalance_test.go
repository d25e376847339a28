//go:build e2e

package balancer

import (
	"context"
	"fmt"
	"testing"
	"time"

	fleetv1 "github.com/skein-mesh/skein/proto/gen/skein/fleet/v1"
	"github.com/skein-mesh/skein/tests/process"
)

// Requirements for rebalancing.
const (
	balancedWithin = 0.05 // maximum difference between an edge and the average
	balancedAfter  = time.Minute
	maxMoves       = 1.10 // compared with the minimum number of moves
)

// arrivals is the configured maximum number of moved connections per second for one edge.
const arrivals = 60

// planning returns planner flags with this rate, and without other limits for the
// duration.
func planning(rate int) []string {
	return []string{fmt.Sprintf("--max-arrivals-per-second=%d", rate), "--move-spread=1s", "--weight-wait=3s"}
}

// status returns the state of the planner from the first presence instance that responds,
// or nil.
func (f *fleet) status(t *testing.T) *fleetv1.Status {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
	defer cancel()
	for _, p := range f.presence {
		resp, err := fleetv1.NewRebalanceServiceClient(p.conn).Status(ctx, &fleetv1.StatusRequest{})
		if err == nil {
			return resp.GetStatus()
		}
	}
	return nil
}

// balanced reports whether the n edges are balanced.
func balanced(counts map[string]int, n, clients int) bool {
	average := float64(clients) / float64(n)
	for _, count := range counts {
		if float64(count) > average*(1+balancedWithin) || float64(count) < average*(1-balancedWithin) {
			return false
		}
	}
	return len(counts) == n
}

// awaitBalanced waits until n edges are balanced.
func (f *fleet) awaitBalanced(t *testing.T, within time.Duration, n, clients int) {
	t.Helper()
	var counts map[string]int
	var status *fleetv1.Status
	defer func() {
		if t.Failed() {
			t.Logf("connections: %v; the planner: %v, %v, %q", counts, status.GetPhase(), status.GetGates(), status.GetWarnings())
		}
	}()
	process.Eventually(t, within, fmt.Sprintf("%d edges are balanced with %d clients", n, clients), func() bool {
		counts, status = f.counts(t), f.status(t)
		return balanced(counts, n, clients)
	})
}

// loadedFleet is a fleet of 3 edges with many clients, and further edges that are not
// started yet.
type loadedFleet struct {
	*fleet
	*swarm

	lb     *balancer
	spares []*edge
}

// startBalancer starts a load balancer in front of the edges of a fleet.
type startBalancer func(t *testing.T, f *fleet) *balancer

func newLoadedFleet(t *testing.T, p plan, clients, spares int, start startBalancer) *loadedFleet {
	t.Helper()
	p.edgeFlags = append(p.edgeFlags, drainDelay)
	f := p.start(t)
	f.startEdges(t, 3)
	c := &loadedFleet{fleet: f}
	for range spares {
		c.spares = append(c.spares, f.newEdge(t))
	}
	c.lb = start(t, f)
	if c.lb.stats != "" {
		c.lb.awaitWeights(t, "100", "100", "100")
	}
	c.swarm = newSwarm(t, c.lb.listen, clients)
	f.awaitConnections(t, clients)
	return c
}

func behindHAProxy(t *testing.T, f *fleet) *balancer {
	t.Helper()
	return haproxy(t, "http.cfg", f.hosts(), "MAXCONN=9000")
}

// TestNewEdgeIsFilled starts a fourth edge next to 3 edges with 3,000 clients.
func TestNewEdgeIsFilled(t *testing.T) {
	t.Parallel()
	const clients = 3000
	c := newLoadedFleet(t, plan{presenceFlags: planning(arrivals)}, clients, 1, behindHAProxy)
	minimum := clients / 4 // the share of the new edge
	begin := time.Now()
	c.spares[0].Start(t)
	c.awaitBalanced(t, balancedAfter, 4, clients)
	took := time.Since(begin).Round(time.Second)
	c.awaitNoPlan(t)
	c.waitForJoins(t, clients)

	moves, busiest := c.tally().connects-clients, c.busiest(begin)
	t.Logf("balanced after %s and %d moves (minimum %d), at most %d arrivals per second; %v", took, moves, minimum, busiest, c.counts(t))
	if float64(moves) > maxMoves*float64(minimum) {
		t.Errorf("%d moves, the minimum is %d", moves, minimum)
	}
	if busiest > arrivals {
		t.Errorf("%d arrivals in a second, the rate is %d", busiest, arrivals)
	}
	c.noFailures(t)
	c.closedOnly(t, closedForRestart)
	c.stays(t, clients)
}

// TestNewEdgeIsFilledAfterARush connects 4,000 clients to 3 edges within 3 s, and starts
// a fourth edge 5 s later. All settings have their defaults.
func TestNewEdgeIsFilledAfterARush(t *testing.T) {
	t.Parallel()
	const clients, rush = 4000, 3
	c := newLoadedFleet(t, plan{}, 0, 1, behindHAProxy)
	c.grow(t.Context(), clients, clients/rush)
	c.waitForJoins(t, clients)
	<-time.After(5 * time.Second) // the test needs this time between the two events
	begin := time.Now()
	c.spares[0].Start(t)
	c.awaitBalanced(t, balancedAfter, 4, clients)
	took := time.Since(begin).Round(time.Second)
	c.awaitNoPlan(t)
	c.waitForJoins(t, clients)
	moves, fewest := c.tally().connects-clients, clients/4
	t.Logf("balanced after %s and %d moves (minimum %d); %v", took, moves, fewest, c.counts(t))
	if float64(moves) > maxMoves*float64(fewest) {
		t.Errorf("%d moves, the minimum is %d", moves, fewest)
	}
	c.noFailures(t)
	c.closedOnly(t, closedForRestart)
}

// stays checks that no connection moves after a rebalance.
func (c *loadedFleet) stays(t *testing.T, clients int) {
	t.Helper()
	before := c.tally().connects
	for range 5 { // the planner runs once for each report
		reports := c.reports(t)
		process.Eventually(t, timeout, "every edge has sent a new report", func() bool { return c.reports(t) > reports })
	}
	if more := c.tally().connects - before; more > clients/100 {
		t.Errorf("%d more moves after all edges were balanced", more)
	}
}

// awaitNoPlan waits until the planner has finished.
func (f *fleet) awaitNoPlan(t *testing.T) {
	t.Helper()
	process.Eventually(t, 2*timeout, "the planner has finished its plan", func() bool {
		s := f.status(t)
		return s != nil && s.GetCurrent() == nil
	})
}

// reports returns the time of the oldest report.
func (c *loadedFleet) reports(t *testing.T) int64 {
	t.Helper()
	oldest := int64(0)
	for _, e := range c.state(t).GetEdges() {
		if at := e.GetTaken().AsTime().UnixNano(); oldest == 0 || at < oldest {
			oldest = at
		}
	}
	return oldest
}

// TestRoundRobinIsDetected runs nginx without least_conn. It ignores weights, so moved
// clients reach any edge, and some have to move again. Skein must report this, stop in
// the end, and lose no client.
func TestRoundRobinIsDetected(t *testing.T) {
	t.Parallel()
	const clients = 600
	c := newLoadedFleet(t, plan{presenceFlags: planning(4 * arrivals)}, clients, 1, func(t *testing.T, f *fleet) *balancer {
		t.Helper()
		return nginx(t, "http.conf", f.hosts(), "        least_conn; ", "        # least_conn; ")
	})
	begin := time.Now()
	c.spares[0].Start(t)
	var warnings []string
	process.Eventually(t, timeout, "the planner has started, and warns that weights are ignored", func() bool {
		s := c.status(t)
		warnings = s.GetWarnings()
		return len(warnings) > 0 && s.GetCurrent() != nil
	})
	c.awaitNoPlan(t)
	c.waitForJoins(t, clients)
	t.Logf("%q; finished after %s and %d moves (minimum %d) with %v",
		warnings, time.Since(begin).Round(time.Second), c.tally().connects-clients, clients/4, c.counts(t))
	c.noFailures(t)
	c.closedOnly(t, closedForRestart)
}
