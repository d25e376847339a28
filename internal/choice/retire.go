package choice

import (
	"fmt"
	"time"

	fleetv1 "github.com/skein-mesh/skein/proto/gen/skein/fleet/v1"
)

// CheckRetire returns an error if the fleet relies on a group, so that its edges must not be removed.
func CheckRetire(o *fleetv1.Overrides, edges []*fleetv1.Edge, group string) error {
	c := Of(o)
	serves, _ := serving(o, edges, false)
	switch {
	case Held(o) && (group == c.GetChosen() || group == c.GetWaiting()):
		return fmt.Errorf("the rollout from %s to %s is paused, so it needs both groups; complete it, or run: "+
			"skein rollout abort", c.GetWaiting(), c.GetChosen())
	case group == c.GetChosen() && o.GetRollout().GetAbort():
		return fmt.Errorf("%s is the chosen group, because the rollout to %s was aborted", group, c.GetWaiting())
	case group == c.GetChosen():
		return fmt.Errorf("%s is the chosen group; see: skein rollout status", group)
	case group == serves:
		return fmt.Errorf("%s gets the new clients, because no edge of %s is ready", group, c.GetChosen())
	}
	return nil
}

// ReturnsTo reports whether an abort would send the clients to a group.
func ReturnsTo(o *fleetv1.Overrides, group string) bool {
	return Of(o).GetAbortable() && o.GetRollout().GetFrom() == group
}

// Retire returns the choice after an operator has announced the removal of the old group.
func Retire(c *fleetv1.Choice, now time.Time) *fleetv1.Choice {
	next, _ := apply(c, Retired, pair{}, now)
	return next
}

// IsRetired reports whether an operator has announced the removal of a group, so that no advice should lead to it.
func IsRetired(o *fleetv1.Overrides, group string) bool {
	return o.GetRollout().GetRetired() && o.GetRollout().GetFrom() == group
}
