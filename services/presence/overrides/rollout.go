package overrides

import (
	"slices"
	"time"

	"github.com/skein-mesh/skein/internal/choice"
	fleetv1 "github.com/skein-mesh/skein/proto/gen/skein/fleet/v1"
)

// rollout stores a requested rollout, and returns the choice that follows from it.
func (f fleet) rollout(r *fleetv1.Rollout, current *fleetv1.Choice, now time.Time) (*fleetv1.Choice, error) {
	if err := checkRollout(r); err != nil {
		return nil, &Error{Invalid, err.Error()}
	}

	before := f.overrides.GetRollout()
	if ended := f.overrides.GetEndedRollout(); ended.GetGone() == r.GetFrom() {
		before = ended.GetRollout() // a script may repeat its rollout after it has stopped the old edges
	}
	repeated := sameGroups(before, r)

	// A pause or a new rate must not change the groups, even if the waiting one has stopped meanwhile.
	next, allowed := choice.Request(current, r, repeated || f.known(current.GetWaiting()), now)
	if !allowed {
		return nil, wrong(Refused, "no rollout from %[2]s to %[1]s can be aborted; "+
			"to move all clients to %[2]s anyway, run: skein rollout --from %[1]s --to %[2]s", r.GetFrom(), r.GetTo())
	}

	f.overrides.Rollout = r
	f.overrides.EndedRollout = nil

	return next, f.checkGroups(r, repeated)
}

func sameGroups(a, b *fleetv1.Rollout) bool {
	return a.GetFrom() == b.GetFrom() && a.GetTo() == b.GetTo()
}

// hasEnded returns the error for a change of a rollout that is no longer in effect.
func hasEnded(r *fleetv1.Rollout) error {
	return wrong(Refused, "the rollout from %[1]s to %[2]s has ended; "+
		"to move all clients to %[2]s anyway, run: skein rollout --from %[1]s --to %[2]s", r.GetFrom(), r.GetTo())
}

// checkGroups returns an error if a rollout lacks the edges that it needs.
func (f fleet) checkGroups(r *fleetv1.Rollout, repeated bool) error {
	targetServes := slices.ContainsFunc(f.edges, func(e *fleetv1.Edge) bool {
		return e.GetGroup() == r.GetTo() && f.serves(e)
	})

	lacksTarget := !r.GetPaused() && !f.known(r.GetTo())
	switch {
	case repeated && !lacksTarget: // the emptied edges may have stopped already
	case !f.known(r.GetFrom()) && !r.GetAbort(): // an operator also aborts because the new edges have crashed
		return wrong(Unknown, "no edge in group %q; start edges with this --group", r.GetFrom())
	case !f.known(r.GetTo()):
		return wrong(Unknown, "no edge in group %q; start edges with this --group", r.GetTo())
	case !targetServes:
		return wrong(Refused, "no edge in group %q is ready to accept the connections", r.GetTo())
	}

	return nil
}

func (f fleet) known(group string) bool {
	return slices.ContainsFunc(f.edges, func(e *fleetv1.Edge) bool { return e.GetGroup() == group })
}
