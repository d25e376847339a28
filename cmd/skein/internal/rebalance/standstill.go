package rebalance

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"github.com/skein-mesh/skein/internal/choice"
	fleetv1 "github.com/skein-mesh/skein/proto/gen/skein/fleet/v1"
)

// longestStandstill is how long a command waits for the next move. The edges themselves wait for a broken handler
// without an end, because a client that they moved could not join again.
const longestStandstill = 5 * time.Minute

// standstill ends the wait for edges that move nobody.
type standstill struct {
	moved uint64
	since time.Time
}

// check returns an error if the edges have moved no client for too long. A pause of an operator does not count, nor
// does a drain, which has its own deadline.
func (w *standstill) check(s snapshot, edges []*fleetv1.Edge) error {
	o := s.status.GetOverrides()
	excused := o.GetPaused() && !choice.OverridesPause(o.GetRollout()) || o.GetRollout().GetPaused()
	for _, e := range s.edges {
		excused = excused || e.GetState() == fleetv1.EdgeState_EDGE_STATE_DRAINING && e.GetConnections() > 0
	}

	var moved, left uint64
	for _, e := range edges {
		moved += e.GetMoved()
		left += e.GetConnections()
	}
	if w.since.IsZero() || moved != w.moved || left == 0 || excused {
		w.moved, w.since = moved, s.at
	}

	// The edges share a low rate, and each of them varies its intervals.
	allowed := longestStandstill.Seconds()
	if rate := o.GetRollout().GetRate(); rate > 0 {
		allowed = max(allowed, 2*float64(len(edges))/rate)
	}
	waited := s.at.Sub(w.since)
	if waited.Seconds() < allowed {
		return nil
	}

	var gates []string
	for _, g := range s.status.GetGates() {
		gates = append(gates, g.GetReason())
	}
	const unknown = "the edges give no reason"
	return fmt.Errorf("no client has moved for %s: %s. The moves continue when they can; see: skein rebalance status",
		waited.Round(time.Second), cmp.Or(holdup(edges), strings.Join(gates, "; "), unknown))
}

// holdup says what one of the edges waits for before its next move, or returns "".
func holdup(edges []*fleetv1.Edge) string {
	for _, e := range edges {
		switch e.GetPace().GetLimit() { //nolint:exhaustive // only drains have the other limits
		case fleetv1.PaceLimit_PACE_LIMIT_HANDLER:
			return e.GetId() + " waits for handler " + e.GetPace().GetHandler()
		case fleetv1.PaceLimit_PACE_LIMIT_REQUESTS:
			return e.GetId() + " waits for clients with pending requests"
		}
	}
	return ""
}
