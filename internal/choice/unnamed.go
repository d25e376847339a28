package choice

import (
	"slices"

	fleetv1 "github.com/skein-mesh/skein/proto/gen/skein/fleet/v1"
)

// Ungrouped reports whether a requested rollout takes the edges without a group for blue. That lets a fleet begin its
// first deployment as it is. Beside other edges that are named blue, they stay a group of their own.
//
// Later rollouts inherit the answer, because the reports of these edges then show the name blue.
func Ungrouped(o *fleetv1.Overrides, r *fleetv1.Rollout, edges []*fleetv1.Edge) bool {
	if r.GetFrom() != Blue && r.GetTo() != Blue {
		return false
	}
	if GroupIn(o, "") == Blue {
		return true
	}

	revisions := map[string][]string{}
	for _, e := range edges {
		revisions[e.GetGroup()] = append(revisions[e.GetGroup()], e.GetRevision())
	}
	unnamed, named := revisions[""], revisions[Blue]

	// The pods of one Deployment share a revision, and learn a new name one after the other.
	if len(named) > 0 {
		return slices.ContainsFunc(unnamed, func(own string) bool { return own != "" && slices.Contains(named, own) })
	}

	// After the removal of blue, a script may repeat its rollout. Any edges without a group have served beside it.
	blueHasLeft := o.GetRollout().GetFrom() == Blue || o.GetEndedRollout().GetGone() == Blue
	blueServes := Of(o).GetChosen() == Blue || r.GetFrom() == Blue && !blueHasLeft
	return len(unnamed) > 0 && blueServes
}

// GroupIn returns the group to which an edge belongs under some overrides, which may be nil. The end of a rollout does
// not change that, or an old edge that restarts would serve again.
func GroupIn(o *fleetv1.Overrides, group string) string {
	ungrouped := o.GetRollout().GetUngrouped() || o.GetEndedRollout().GetRollout().GetUngrouped()
	if group == "" && ungrouped {
		return Blue
	}
	return group
}
