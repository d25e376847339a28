package overview

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/skein-mesh/skein/internal/checks"
	"github.com/skein-mesh/skein/internal/choice"
	fleetv1 "github.com/skein-mesh/skein/proto/gen/skein/fleet/v1"
)

func rolloutState(s Sample) *fleetv1.RolloutState {
	var reports []*fleetv1.Edge
	for _, e := range s.Fleet.Edges {
		if e.Report != nil {
			reports = append(reports, e.Report)
		}
	}
	return choice.Describe(s.Fleet.Status, reports, s.At)
}

// rolloutMoves is the headline of a rollout whose clients move, or wait for the verdict of a canary; nil for others.
func rolloutMoves(o *fleetv1.Overview) *fleetv1.Headline {
	r := o.GetRebalancing()
	s, stored := r.GetRollout(), r.GetOverrides().GetRollout()
	h := &fleetv1.Headline{Level: fleetv1.Level_LEVEL_MOVING, Since: r.GetBegan()}
	h.Detail = fmt.Sprintf("%s still in group %s.", counted(s.GetLeft(), "client is", "clients are"), stored.GetFrom())
	h.Detail += pace(o)

	switch {
	case s.GetBlocked():
		return rolloutResult(o)
	case s.GetCanary() && s.GetStage() == fleetv1.RolloutStage_ROLLOUT_STAGE_RUNNING:
		h.Title = "A canary is testing group " + s.GetTo()
		h.Detail = "The other clients stay in group " + s.GetFrom() + "."
	case stored.GetPaused() || s.GetLeft() == 0:
		return nil
	case s.GetStage() == fleetv1.RolloutStage_ROLLOUT_STAGE_FAILED:
		return rolloutResult(o)
	case stored.GetAbort():
		h.Title = fmt.Sprintf("Clients go back from group %s to group %s", s.GetTo(), s.GetFrom())
	default:
		h.Title = fmt.Sprintf("Clients move from group %s to group %s", s.GetFrom(), s.GetTo())
	}
	return h
}

// rolloutResult is the headline of a rollout that has failed, or waits for an operator; nil for others.
func rolloutResult(o *fleetv1.Overview) *fleetv1.Headline {
	r := o.GetRebalancing()
	s, stored := r.GetRollout(), r.GetOverrides().GetRollout()
	h := &fleetv1.Headline{Level: fleetv1.Level_LEVEL_NOTICE, Title: "The rollout to group " + s.GetTo()}
	if s.GetCanary() {
		h.Title = "The canary in group " + s.GetTo()
	}
	if s.GetServing() != "" {
		h.Detail = cmp.Or(s.GetStandIn(), "Group "+s.GetServing()+" gets the new clients.")
	}

	switch {
	case s.GetStage() == fleetv1.RolloutStage_ROLLOUT_STAGE_FAILED:
		h.Title += " has failed"
		h.Since = r.GetOverrides().GetVerdict().GetTime()
		if !stored.GetAbort() { // its clients stay in the group that has failed them
			h.Level = fleetv1.Level_LEVEL_TROUBLE
		}
	case s.GetBlocked():
		h.Title = "Clients cannot move to group " + stored.GetTo()
		h.Detail = s.GetSummary()
	case !stored.GetPaused():
		return nil
	case s.GetStage() == fleetv1.RolloutStage_ROLLOUT_STAGE_PASSED:
		h.Title += " has passed, and the other clients wait for you to move them"
	case s.GetStage() == fleetv1.RolloutStage_ROLLOUT_STAGE_UNJUDGED:
		h.Title += " has no verdict"
	case stored.GetAbort():
		h.Title = "The way back to group " + s.GetFrom() + " is paused"
	default:
		h.Title += " is paused"
	}
	return h
}

// failureBehindTrouble is the headline of a failed rollout if the only trouble is that its new group has rejected
// clients; otherwise nil. Rejections stay a problem for a minute, in which they would hide the verdict on them.
func failureBehindTrouble(s Sample, o *fleetv1.Overview, rejected rejections) *fleetv1.Headline {
	state := o.GetRebalancing().GetRollout()
	if state.GetStage() != fleetv1.RolloutStage_ROLLOUT_STAGE_FAILED {
		return nil
	}

	troubles := slices.DeleteFunc(slices.Clone(o.GetProblems()), func(p *fleetv1.Problem) bool {
		return p.GetLevel() != fleetv1.Level_LEVEL_TROUBLE
	})
	onlyRejections := len(troubles) == 1 && troubles[0].GetCheck() == checks.ClientsRejected.Name()
	if !onlyRejections || rejected.areManyOutside(state.GetTo(), s.At, s.Fleet.Edges) {
		return nil
	}

	h := rolloutResult(o)
	h.Level = fleetv1.Level_LEVEL_TROUBLE // the group may still reject clients
	h.Detail = strings.TrimSpace("That group has rejected many clients in the last minute. " + h.GetDetail())
	return h
}

// verdictChange describes a new verdict; "" if there is none.
func verdictChange(before, now *fleetv1.Verdict) string {
	if proto.Equal(before, now) {
		return ""
	}

	name := "The rollout to group " + now.GetTo()
	if now.GetCanary() != 0 {
		name = "The canary in group " + now.GetTo()
	}
	switch now.GetResult() {
	case fleetv1.VerdictResult_VERDICT_RESULT_PASSED:
		return name + " passed"
	case fleetv1.VerdictResult_VERDICT_RESULT_FAILED:
		return name + " failed: " + now.GetReason()
	default:
		return ""
	}
}
