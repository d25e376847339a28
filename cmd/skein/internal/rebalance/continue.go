package rebalance

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/skein-mesh/skein/cmd/skein/internal/output"
	"github.com/skein-mesh/skein/internal/choice"
	fleetv1 "github.com/skein-mesh/skein/proto/gen/skein/fleet/v1"
)

// proceed completes the rollout of a canary that has passed. It starts none, so an operator's abort or pause stays in
// effect. A rate of 0 keeps that of the canary.
func (r rolloutRun) proceed(ctx context.Context, wanted *fleetv1.Rollout) error {
	if err := r.reach(ctx); err != nil {
		return err
	}

	// The planner can receive a verdict a moment after the canary's command has ended.
	var s snapshot
	var state *fleetv1.RolloutState
	err := r.aside().wait(ctx, "", func(latest snapshot) output.Update {
		s, state = latest, choice.Describe(latest.status, latest.edges, latest.at)
		if state.GetCanary() && state.GetStage() == fleetv1.RolloutStage_ROLLOUT_STAGE_RUNNING {
			return output.Update{Line: state.GetSummary()}
		}
		return output.Update{Done: true, Failure: checkContinue(state, wanted)}
	})
	if err != nil {
		return err
	}

	// An operator has resumed or paused it already.
	o := s.status.GetOverrides()
	if !state.GetCanary() && r.detach {
		return r.out.Print(newOverrides(o), state.GetSummary())
	}
	if !state.GetCanary() {
		return r.judge(ctx, newWatch(o, s))
	}

	req, err := choice.Amend(o, false)
	if err != nil {
		return err
	}
	req.GetRollout().Rate = cmp.Or(wanted.GetRate(), o.GetRollout().GetRate())
	return r.roll(ctx, req)
}

// checkContinue returns an error unless the wanted rollout is in effect, and nothing speaks against its target.
func checkContinue(state *fleetv1.RolloutState, wanted *fleetv1.Rollout) error {
	const unchanged = "; nothing has changed, so keep the edges of "
	sameGroups := state.GetFrom() == wanted.GetFrom() && state.GetTo() == wanted.GetTo()
	lacksVerdict := state.GetCanary() && state.GetStage() != fleetv1.RolloutStage_ROLLOUT_STAGE_PASSED

	switch {
	case !sameGroups:
		return fmt.Errorf("there is no canary from %s to %s to continue; run one with --canary.\n%s",
			wanted.GetFrom(), wanted.GetTo(), state.GetSummary())
	case state.GetStage() == fleetv1.RolloutStage_ROLLOUT_STAGE_ABORTED:
		return errors.New("the rollout to " + wanted.GetTo() + " was aborted" + unchanged + wanted.GetFrom())
	case state.GetStage() == fleetv1.RolloutStage_ROLLOUT_STAGE_FAILED || lacksVerdict:
		return errors.New("the rollout has not passed" + unchanged + wanted.GetFrom() + ".\n" + state.GetSummary())
	}
	return nil
}
