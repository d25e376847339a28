package choice

import (
	"fmt"
	"slices"
	"time"

	fleetv1 "github.com/skein-mesh/skein/proto/gen/skein/fleet/v1"
)

// RebalancingPaused is the reason why a canary or a rollout moves nobody during a pause of rebalancing.
const RebalancingPaused = "rebalancing is paused"

// PauseEffect says what a pause of rebalancing stops.
const PauseEffect = "No connection moves until you resume rebalancing, except in a drain or the abort of a rollout."

// Describe returns the state of the deployment. status may be nil.
func Describe(status *fleetv1.Status, edges []*fleetv1.Edge, now time.Time) *fleetv1.RolloutState {
	o := status.GetOverrides()
	r := o.GetRollout()
	canaryMoves := Canary(r) != nil && status.GetCanary().GetMoving()

	s := &fleetv1.RolloutState{From: r.GetFrom(), To: r.GetTo()}
	s.Serving, s.StandIn = serving(o, edges, canaryMoves)
	if r == nil {
		s.Stage, s.Summary = fleetv1.RolloutStage_ROLLOUT_STAGE_NONE, "No rollout is in effect."
		if ended := o.GetEndedRollout(); ended != nil {
			s.Summary = EndedLine(ended)
		}
		return s
	}

	if r.GetAbort() { // an abort is stored as the reverse rollout, but the state names the original direction
		s.From, s.To = r.GetTo(), r.GetFrom()
	}
	for _, e := range edges {
		if GroupIn(o, e.GetGroup()) == r.GetFrom() {
			s.Left += e.GetConnections()
		}
	}

	v := o.GetVerdict()
	if v.GetFrom() != s.GetFrom() || v.GetTo() != s.GetTo() { // the verdict is about another rollout
		v = nil
	}
	s.Details = v.GetDetails()
	s.Canary = Canary(r) != nil || v.GetCanary() != 0

	obstacle := Obstacle(o, r, edges)
	s.Blocked = obstacle != "" && s.GetLeft() > 0
	s.Stage, s.Summary = stage(s, r, v, canaryMoves || isAwaited(v, now))
	if s.GetBlocked() {
		s.Summary += " " + obstacle
	}

	failed := s.GetStage() == fleetv1.RolloutStage_ROLLOUT_STAGE_FAILED
	failedWithoutAbort := failed && !r.GetAbort()
	canaryNotPassed := Canary(r) != nil && s.GetStage() != fleetv1.RolloutStage_ROLLOUT_STAGE_PASSED
	s.CanResume = r.GetPaused() && !failedWithoutAbort && !canaryNotPassed
	s.CanPause = !r.GetPaused() && (s.GetLeft() > 0 || r.GetAbort() || failed)
	s.CanAbort = Of(o).GetAbortable()
	return s
}

// Obstacle returns a sentence that says why a rollout cannot move its clients, or "". The rollout need not be stored
// yet. One that is paused itself has no obstacle.
func Obstacle(o *fleetv1.Overrides, r *fleetv1.Rollout, edges []*fleetv1.Edge) string {
	const text = "The clients stay in %s for now, because %s."
	switch {
	case r == nil || r.GetPaused():
		return ""
	case !hasReadyEdge(edges, r.GetTo()):
		return fmt.Sprintf(text, r.GetFrom(), "no edge of "+r.GetTo()+" is ready")
	case o.GetPaused() && !OverridesPause(r):
		return fmt.Sprintf(text, r.GetFrom(), RebalancingPaused) + " They move after: skein rebalance resume"
	}
	return ""
}

func hasReadyEdge(edges []*fleetv1.Edge, group string) bool {
	return slices.ContainsFunc(edges, func(e *fleetv1.Edge) bool {
		return e.GetState() == fleetv1.EdgeState_EDGE_STATE_READY && Includes(group, e.GetGroup())
	})
}

// isAwaited reports whether the command of a canary may still deliver its verdict.
func isAwaited(v *fleetv1.Verdict, now time.Time) bool {
	pending := v.GetResult() == fleetv1.VerdictResult_VERDICT_RESULT_PENDING
	return pending && now.Sub(v.GetTime().AsTime()) < verdictDue
}

// stage returns the stage of a rollout, and its summary. v may be nil. awaited says that a verdict may still arrive.
func stage(
	s *fleetv1.RolloutState, r *fleetv1.Rollout, v *fleetv1.Verdict, awaited bool,
) (fleetv1.RolloutStage, string) {
	subject := fmt.Sprintf("The rollout from %s to %s", s.GetFrom(), s.GetTo())
	if s.GetCanary() {
		subject = fmt.Sprintf("The canary from %s to %s", s.GetFrom(), s.GetTo())
	}
	passed := v.GetResult() == fleetv1.VerdictResult_VERDICT_RESULT_PASSED

	switch {
	case v.GetResult() == fleetv1.VerdictResult_VERDICT_RESULT_FAILED:
		return fleetv1.RolloutStage_ROLLOUT_STAGE_FAILED,
			fmt.Sprintf("%s has failed: %s. %s", subject, v.GetReason(), aftermath(s, r))
	case r.GetAbort():
		return fleetv1.RolloutStage_ROLLOUT_STAGE_ABORTED, subject + " was aborted. " + aftermath(s, r)
	case passed && s.GetCanary():
		return fleetv1.RolloutStage_ROLLOUT_STAGE_PASSED,
			fmt.Sprintf("%s has passed: %s. The other clients move when you continue it.", subject, v.GetReason())
	case s.GetCanary() && awaited:
		return fleetv1.RolloutStage_ROLLOUT_STAGE_RUNNING, subject + " is running, and has no verdict yet."
	case s.GetCanary():
		return fleetv1.RolloutStage_ROLLOUT_STAGE_UNJUDGED,
			subject + " has ended, but its command has stored no verdict. Repeat it, or abort the rollout."
	case r.GetPaused():
		return fleetv1.RolloutStage_ROLLOUT_STAGE_PAUSED, subject + " is paused."
	case passed:
		return fleetv1.RolloutStage_ROLLOUT_STAGE_PASSED, fmt.Sprintf("%s has passed: %s.", subject, v.GetReason())
	case s.GetBlocked():
		return fleetv1.RolloutStage_ROLLOUT_STAGE_RUNNING, subject + " is waiting."
	case s.GetLeft() > 0:
		return fleetv1.RolloutStage_ROLLOUT_STAGE_RUNNING, subject + " is running."
	default:
		return fleetv1.RolloutStage_ROLLOUT_STAGE_UNJUDGED,
			fmt.Sprintf("%s has no client left to move. There is no verdict on whether %s serves them.", subject, s.GetTo())
	}
}

// aftermath says what happens to the clients after a failure or an abort.
func aftermath(s *fleetv1.RolloutState, r *fleetv1.Rollout) string {
	switch {
	case !r.GetAbort() && r.GetPaused():
		return "The rollout is paused."
	case !r.GetAbort():
		return "The rollout is still in effect."
	case r.GetPaused():
		return fmt.Sprintf("The way back to %s is paused.", s.GetFrom())
	case s.GetBlocked():
		return fmt.Sprintf("The way back to %s is blocked.", s.GetFrom())
	case s.GetLeft() > 0:
		return fmt.Sprintf("The clients go back to %s.", s.GetFrom())
	default:
		return fmt.Sprintf("No client is left in %s.", s.GetTo())
	}
}

// serving returns the group that gets the new clients, or "" if none is chosen. If that group only stands in for the
// other one, a sentence says so.
func serving(o *fleetv1.Overrides, edges []*fleetv1.Edge, canaryMoves bool) (group, standIn string) {
	groups := pairOf(Of(o))
	if Held(o) && !canaryMoves {
		groups = groups.swapped()
	}

	if hasReadyEdge(edges, groups.chosen) || !hasReadyEdge(edges, groups.waiting) {
		return groups.chosen, ""
	}
	const text = "No edge of %s is ready, so %s gets the new clients for now."
	return groups.waiting, fmt.Sprintf(text, groups.chosen, groups.waiting)
}

// EndedLine says why a rollout has ended.
func EndedLine(e *fleetv1.EndedRollout) string {
	r := e.GetRollout()
	return fmt.Sprintf("The rollout from %s to %s ended when no %s edge was left.", r.GetFrom(), r.GetTo(), e.GetGone())
}

// CanaryAdvice says how to go on with the canary of a paused rollout.
func CanaryAdvice(s *fleetv1.RolloutState) string {
	proceed := fmt.Sprintf("continue with: skein rollout --from %s --to %s --continue", s.GetFrom(), s.GetTo())

	switch s.GetStage() {
	case fleetv1.RolloutStage_ROLLOUT_STAGE_RUNNING:
		return "once it has passed, " + proceed
	case fleetv1.RolloutStage_ROLLOUT_STAGE_PASSED:
		return "it has passed, so " + proceed
	case fleetv1.RolloutStage_ROLLOUT_STAGE_FAILED:
		return "it has failed, so do not continue it"
	default:
		return "it has no verdict, so repeat it before you continue"
	}
}
