package choice

import (
	"fmt"
	"strconv"
	"time"

	fleetv1 "github.com/skein-mesh/skein/proto/gen/skein/fleet/v1"
)

const (
	// LongestCanary limits the moves of a canary, because its target gets all new clients meanwhile.
	LongestCanary = 20 * time.Second
	// LongestWatch is how long a canary watches its clients after the moves. It includes a heartbeat of each client.
	LongestWatch = 35 * time.Second

	// verdictDue is the age at which a canary without a verdict must have lost its command.
	verdictDue = LongestCanary + LongestWatch + 20*time.Second
)

// MaxVerdict limits the bytes of a stored verdict, because each report of each edge repeats it.
const MaxVerdict = 2048

// Canary returns the canary of a rollout, or nil. Stored overrides can have one in a resumed rollout, where it is over.
func Canary(r *fleetv1.Rollout) *fleetv1.Canary {
	if !r.GetPaused() {
		return nil
	}
	return r.GetCanary()
}

// Share describes the size of a canary, as in "5% (12 clients)" or "20 clients".
func Share(c *fleetv1.Canary) string {
	clients := fmt.Sprintf("%d clients", c.GetClients())
	if c.GetClients() == 1 {
		clients = "1 client"
	}

	if c.GetPercent() == 0 {
		return clients
	}
	return fmt.Sprintf("%s%% (%s)", strconv.FormatFloat(c.GetPercent(), 'f', -1, 64), clients)
}

// CheckCanary returns an error if a rollout cannot begin with a canary now.
func CheckCanary(o *fleetv1.Overrides, r *fleetv1.Rollout) error {
	current := o.GetRollout()
	retried := Held(o) && current.GetFrom() == r.GetFrom() && current.GetTo() == r.GetTo()

	switch {
	case o.GetPaused():
		return fmt.Errorf("rebalancing is paused, so no canary can move clients to %s; run: skein rebalance resume",
			r.GetTo())
	case retried || Of(o).GetChosen() != r.GetTo():
		return nil
	case Of(o).GetAbortable():
		return fmt.Errorf("a rollout to %s is already in effect; before a canary, run: skein rollout pause", r.GetTo())
	default:
		return fmt.Errorf("%s already gets the new clients, so a canary could not go back; see: skein rollout status",
			r.GetTo())
	}
}

// Limits divides the moves of a canary among edges in proportion to their clients. Each limit is a total, like a hint,
// so no number of planners can exceed it. clients is at most the sum of the edges' connections.
func Limits(edges []*fleetv1.Edge, clients uint64) []*fleetv1.CanaryLimit {
	var total uint64
	for _, e := range edges {
		total += e.GetConnections()
	}

	// Rounding the running sum, instead of each part, keeps the total exact.
	var limits []*fleetv1.CanaryLimit
	var counted, given uint64
	for _, e := range edges {
		counted += e.GetConnections()
		moves := clients*counted/max(total, 1) - given
		given += moves
		if moves > 0 {
			limits = append(limits, &fleetv1.CanaryLimit{
				Edge: e.GetId(), Incarnation: e.GetIncarnation(), MovedUntil: e.GetMoved() + moves,
			})
		}
	}
	return limits
}
