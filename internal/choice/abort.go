package choice

import (
	"errors"
	"fmt"

	fleetv1 "github.com/skein-mesh/skein/proto/gen/skein/fleet/v1"
)

// ErrNoRollout is the error of a command that needs a rollout.
var ErrNoRollout = errors.New("there is no rollout; start one with: skein rollout --from GROUP --to GROUP")

// Abort returns the request that reverses the current rollout. If there is nothing to abort, the error names the
// rollout that would move the clients in that direction all the same, unless that group is being removed.
func Abort(o *fleetv1.Overrides) (*fleetv1.Rollout, error) {
	c := Of(o)
	r := o.GetRollout()
	if r != nil && c.GetAbortable() {
		return &fleetv1.Rollout{From: r.GetTo(), To: r.GetFrom(), Rate: r.GetRate(), Abort: true}, nil
	}

	var reason string
	switch ended := o.GetEndedRollout(); {
	case r.GetAbort():
		reason = fmt.Sprintf("the rollout to %s is already aborted", r.GetFrom())
	case r.GetRetired():
		return nil, fmt.Errorf("it is too late for an abort, because %s is being removed", r.GetFrom())
	case r != nil:
		reason = fmt.Sprintf("the rollout to %s has not changed the chosen group", r.GetTo())
	case ended != nil:
		r = ended.GetRollout()
		reason = fmt.Sprintf("the rollout from %s to %s ended when no %s edge was left",
			r.GetFrom(), r.GetTo(), ended.GetGone())
	case StateOf(c) == Settled:
		r = &fleetv1.Rollout{From: c.GetChosen(), To: c.GetWaiting()} // the one that the operator has not begun
		reason = "there is no rollout"
	default:
		return nil, ErrNoRollout
	}

	if chosen := c.GetChosen(); chosen != "" {
		reason += ", and " + chosen + " gets the new clients"
	}
	return nil, fmt.Errorf("%s; to move all clients to %[3]s, run: skein rollout --from %[2]s --to %[3]s",
		reason, r.GetTo(), r.GetFrom())
}

// BackTo is [Abort] for a script, which cannot know what others have done meanwhile. Its request never moves clients to
// another group than the given one, and repeats an abort that has already begun. rate applies without a rollout.
func BackTo(o *fleetv1.Overrides, group string, rate float64) (*fleetv1.OverrideRequest, error) {
	c, r := Of(o), o.GetRollout()

	var back *fleetv1.Rollout
	switch {
	case r.GetTo() == group && !Held(o):
		back = &fleetv1.Rollout{From: r.GetFrom(), To: group, Rate: r.GetRate(), Abort: r.GetAbort()}
		return &fleetv1.OverrideRequest{Change: &fleetv1.OverrideRequest_Rollout{Rollout: back}, Amend: true}, nil
	case r == nil && c.GetChosen() == group:
		back = &fleetv1.Rollout{From: c.GetWaiting(), To: group, Rate: rate, Abort: true}
	default:
		var err error
		back, err = Abort(o)
		if err != nil {
			return nil, err
		}
	}

	if back.GetTo() != group {
		return nil, fmt.Errorf("an abort would move the clients to %s, not to %s; see: skein rollout status",
			back.GetTo(), group)
	}
	return &fleetv1.OverrideRequest{Change: &fleetv1.OverrideRequest_Rollout{Rollout: back}}, nil
}

// Amend returns the request that pauses or resumes the current rollout. It fails if that rollout ends meanwhile.
func Amend(o *fleetv1.Overrides, paused bool) (*fleetv1.OverrideRequest, error) {
	r := o.GetRollout()
	if r == nil {
		return nil, ErrNoRollout
	}

	changed := &fleetv1.Rollout{From: r.GetFrom(), To: r.GetTo(), Rate: r.GetRate(), Paused: paused, Abort: r.GetAbort()}
	return &fleetv1.OverrideRequest{Change: &fleetv1.OverrideRequest_Rollout{Rollout: changed}, Amend: true}, nil
}

// OverridesPause reports whether a rollout, which may be nil, moves its clients although rebalancing is paused. Only an
// abort does, because its clients are in a group that somebody has rejected. A pause of the rollout itself stops it.
func OverridesPause(r *fleetv1.Rollout) bool { return r.GetAbort() && !r.GetPaused() }
