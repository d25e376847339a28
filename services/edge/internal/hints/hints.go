// Package hints stores what presence wants from this edge: the hints of planners, which
// are valid for the time of a lease, and the overrides of operators, which are valid
// until the edge stops.
//
// # Several planners
//
// After a network failure, two presence instances may plan. The edge follows the one with
// the lowest id that has a valid hint. Hints contain totals, so repeated, delayed and
// contradictory hints do not move connections twice.
//
// # No planner
//
// Without a valid hint, and while rebalancing is paused, the edge moves no connections. It
// publishes the normal weight, or the lowest one if its group waits for a rollout.
//
// The package does no I/O, and the caller passes the time.
package hints

import (
	"cmp"
	"maps"
	"math"
	"sync"
	"time"

	"github.com/skein-mesh/skein/internal/choice"
	fleetv1 "github.com/skein-mesh/skein/proto/gen/skein/fleet/v1"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
)

// Weights in percent. The minimum is not 0, because HAProxy rejects all clients if all
// weights are 0.
const (
	MinWeight     = 1
	NeutralWeight = 100 // without a planner
	MaxWeight     = 256 // limit of HAProxy
)

// Limits for the values of presence instances.
const (
	defaultLease = 3 * time.Second // if an instance sends no lease
	maxLease     = 30 * time.Second
	maxRate      = 10_000 // moves per second
)

// Advice contains the current instructions for the edge.
type Advice struct {
	Weight     uint32    // for load balancers, in percent: MinWeight to MaxWeight
	Since      time.Time // start of the current weight
	Planner    string    // id of the instance that the edge follows; empty without a hint
	MovedUntil uint64    // total number of connections that the edge should have moved; 0 for no moves
	Rate       float64   // maximum moves per second; 0 for no moves
}

// Hints contains the hints of all instances. All methods may be called concurrently.
type Hints struct {
	// Static after construction.
	edge        string
	incarnation uint64

	// mu guards the fields below.
	mu        sync.Mutex
	group     string
	given     map[string]lease // by id of the instance
	overrides *fleetv1.Overrides
	advice    Advice // result of the last call of follow
	running   *bool  // see [Hints.Rebalancing]
}

// lease is a hint with its expiry time.
type lease struct {
	hint *meshv1.Hint
	ends time.Time
}

// New returns empty hints for one process of an edge.
func New(edge string, incarnation uint64, now time.Time) *Hints {
	return &Hints{
		edge: edge, incarnation: incarnation, given: map[string]lease{},
		advice: Advice{Weight: NeutralWeight, Since: now},
	}
}

// Take processes the response of an instance to a load report. r is not changed.
func (h *Hints) Take(from string, r *meshv1.ReportResponse, now time.Time) {
	h.mu.Lock()
	defer h.mu.Unlock()

	h.expire(now)
	h.overrides = choice.Later(h.overrides, r.GetOverrides())

	if hint := r.GetHint(); hint != nil && from != "" {
		lasts := min(cmp.Or(time.Duration(r.GetLeaseMs())*time.Millisecond, defaultLease), maxLease)
		h.given[from] = lease{hint, now.Add(lasts)}
	} else {
		delete(h.given, from)
	}

	h.follow(now)
}

// Learn processes overrides that another edge has passed on. o is not changed.
func (h *Hints) Learn(o *fleetv1.Overrides, now time.Time) {
	h.mu.Lock()
	defer h.mu.Unlock()

	h.expire(now)
	h.overrides = choice.Later(h.overrides, o)
	h.follow(now)
}

// SetGroup sets the group of the edge.
func (h *Hints) SetGroup(group string, now time.Time) {
	h.mu.Lock()
	defer h.mu.Unlock()

	h.expire(now)
	h.group = group
	h.follow(now)
}

// Advice returns the current instructions.
func (h *Hints) Advice(now time.Time) Advice {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.expire(now)
	return h.advice
}

// Overrides returns the latest overrides of operators, or nil. They must not be changed.
func (h *Hints) Overrides() *fleetv1.Overrides {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.overrides
}

// Rebalancing returns whether a rebalance was running at the last hint, or nil if that is unknown.
// It outlasts the lease, so that the next planner can finish the work.
func (h *Hints) Rebalancing() *bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.running
}

// Drained reports whether an operator drains this process of the edge.
func (h *Hints) Drained() bool {
	for _, d := range h.Overrides().GetDrains() {
		if d.GetEdge() == h.edge && d.GetIncarnation() == h.incarnation {
			return true
		}
	}
	return false
}

// expire removes expired hints one by one, so that the start time of the weight is
// correct even if there was no call for a while.
func (h *Hints) expire(now time.Time) {
	for {
		first, found := now, false
		for _, l := range h.given {
			if !l.ends.After(first) {
				first, found = l.ends, true
			}
		}
		if !found {
			return
		}

		maps.DeleteFunc(h.given, func(_ string, l lease) bool { return !l.ends.After(first) })
		h.follow(first)
	}
}

// follow computes the instructions again.
func (h *Hints) follow(now time.Time) {
	next := Advice{Weight: NeutralWeight, Since: h.advice.Since}
	for from := range h.given {
		if next.Planner == "" || from < next.Planner {
			next.Planner = from
		}
	}

	hint := h.given[next.Planner].hint
	if hint != nil {
		h.running = hint.Rebalancing
	}

	paused := h.overrides.GetPaused() && !choice.OverridesPause(h.overrides.GetRollout())
	if hint != nil && !paused {
		next.Weight = min(max(hint.GetWeight(), MinWeight), MaxWeight)
		next.MovedUntil = hint.GetMovedUntil()
		next.Rate = rate(hint.GetRate())
	} else if choice.Waits(h.overrides, h.group) {
		next.Weight = MinWeight // if the chosen group fails, equal weights still bring all clients here
	}

	if next.Weight != h.advice.Weight && now.After(next.Since) {
		next.Since = now
	}
	h.advice = next
}

// rate limits a rate from the network.
func rate(r float64) float64 {
	if math.IsNaN(r) || r < 0 {
		return 0
	}
	return min(r, maxRate)
}
