package overrides

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/skein-mesh/skein/internal/choice"
	"github.com/skein-mesh/skein/internal/cluster"
	fleetv1 "github.com/skein-mesh/skein/proto/gen/skein/fleet/v1"
)

// requested returns the rollout of a request as it is stored. A pause or a resume ends a canary.
func requested(req *fleetv1.OverrideRequest, latest *fleetv1.Overrides, edges []*fleetv1.Edge) *fleetv1.Rollout {
	r := &fleetv1.Rollout{}
	proto.Merge(r, req.GetRollout())
	r.Ungrouped = choice.Ungrouped(latest, r, edges)
	r.Retired = latest.GetRollout().GetRetired() && sameGroups(r, latest.GetRollout())
	if req.GetAmend() {
		r.Canary = nil
	}

	// A request that only changes the rate of an abort keeps it an abort. A pause of rebalancing stops other rollouts.
	continuesAbort := latest.GetRollout().GetAbort() && sameGroups(r, latest.GetRollout()) && r.GetCanary() == nil
	r.Abort = r.GetAbort() || continuesAbort
	return r
}

// rollout stores a requested rollout, and returns the choice that follows from it.
func (f fleet) rollout(r *fleetv1.Rollout, latest *fleetv1.Overrides, now time.Time) (*fleetv1.Choice, error) {
	if err := checkRollout(r); err != nil {
		return nil, &Error{Invalid, err.Error()}
	}
	if err := admitCanary(r, latest); err != nil {
		return nil, err
	}

	before := f.overrides.GetRollout()
	if ended := f.overrides.GetEndedRollout(); ended.GetGone() == r.GetFrom() {
		before = ended.GetRollout() // a script may repeat its rollout after it has stopped the old edges
	}
	repeated := sameGroups(before, r) && r.GetCanary() == nil // a canary needs both groups

	f.overrides.Rollout = r
	f.overrides.EndedRollout = nil

	// A pause or a new rate must not change the groups, even if the waiting one has stopped meanwhile.
	current := choice.Of(latest)
	next, allowed := choice.Request(current, r, repeated || f.known(current.GetWaiting()), now)
	if !allowed { // r is an abort, which is the reverse of the rollout that the message names
		return nil, refuse(r, latest, fmt.Sprintf("no rollout from %s to %s can be aborted", r.GetTo(), r.GetFrom()))
	}

	return next, f.checkGroups(r, repeated)
}

// retire rules out an abort to a group that is about to be removed, and returns the choice that follows.
func (f fleet) retire(group string, latest *fleetv1.Overrides, now time.Time) (*fleetv1.Choice, error) {
	if err := cluster.CheckID(group); err != nil {
		return nil, wrong(Invalid, "retire must be the name of a group: %v", err)
	}
	if err := choice.CheckRetire(latest, f.edges, group); err != nil {
		return nil, &Error{Refused, err.Error()}
	}
	if !choice.ReturnsTo(latest, group) {
		return choice.Stored(latest), nil
	}

	f.overrides.Rollout = proto.CloneOf(latest.GetRollout())
	f.overrides.Rollout.Retired = true
	return choice.Retire(choice.Of(latest), now), nil
}

// admitCanary returns an error if a requested rollout has a canary that cannot begin.
func admitCanary(r *fleetv1.Rollout, latest *fleetv1.Overrides) error {
	if r.GetCanary() == nil {
		return nil
	}
	if !r.GetPaused() || r.GetAbort() {
		return wrong(Invalid, "rollout: a canary needs paused, and cannot be an abort")
	}
	if err := choice.CheckCanary(latest, r); err != nil {
		return &Error{Refused, err.Error()}
	}
	return nil
}

// checkCanary returns an error if a canary, which may be nil, can never be valid.
func checkCanary(c *fleetv1.Canary) error {
	isShare := c.GetPercent() >= 0 && c.GetPercent() <= 100
	switch {
	case c != nil && c.GetId() == 0:
		return errors.New("rollout: the canary has no id")
	case !isShare:
		return fmt.Errorf("rollout: the percent of the canary must be between 0 and 100, got %v", c.GetPercent())
	case len(c.GetLimits()) > MaxDrains:
		return fmt.Errorf("rollout: the canary has limits for more than %d edges", MaxDrains)
	}

	for _, limit := range c.GetLimits() {
		if err := cluster.CheckID(limit.GetEdge()); err != nil {
			return fmt.Errorf("rollout: canary: %w", err)
		}
	}
	return nil
}

func sameGroups(a, b *fleetv1.Rollout) bool {
	return a.GetFrom() == b.GetFrom() && a.GetTo() == b.GetTo()
}

// canAmend reports whether a pause or a resume refers to the current rollout. A resume may also refer to one that has
// ended with its target chosen, because a command still sees a rollout for a while after its source seems to have gone.
func canAmend(r *fleetv1.Rollout, latest *fleetv1.Overrides) bool {
	ended := latest.GetEndedRollout()
	hasArrived := sameGroups(r, ended.GetRollout()) && choice.Of(latest).GetChosen() == r.GetTo()
	return sameGroups(r, latest.GetRollout()) || hasArrived && !r.GetPaused()
}

// hasEnded returns the error for a change of a rollout that is no longer in effect.
func hasEnded(r *fleetv1.Rollout, latest *fleetv1.Overrides) error {
	return refuse(r, latest, fmt.Sprintf("the rollout from %s to %s has ended", r.GetFrom(), r.GetTo()))
}

// refuse returns an error that names the rollout to start instead, unless its target is being removed.
func refuse(r *fleetv1.Rollout, latest *fleetv1.Overrides, reason string) error {
	if choice.IsRetired(latest, r.GetTo()) {
		return wrong(Refused, "%s, and %s is being removed; see: skein rollout status", reason, r.GetTo())
	}
	return wrong(Refused, "%s; to move all clients to %[3]s anyway, run: skein rollout --from %[2]s --to %[3]s",
		reason, r.GetFrom(), r.GetTo())
}

// checkGroups returns an error if a rollout lacks the edges that it needs. repeated means that the previous rollout had
// the same groups. The first two cases accept a rollout although edges may be missing.
func (f fleet) checkGroups(r *fleetv1.Rollout, repeated bool) error {
	targetServes := slices.ContainsFunc(f.edges, func(e *fleetv1.Edge) bool {
		return f.groupOf(e) == r.GetTo() && f.serves(e)
	})

	lacksTarget := !r.GetPaused() && !f.known(r.GetTo())
	switch {
	case repeated && !lacksTarget: // the emptied edges may have stopped already
	case r.GetAbort() && f.mayRunUnheard(r.GetTo()): // its edges learn of the abort through the routers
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
	return slices.ContainsFunc(f.edges, func(e *fleetv1.Edge) bool { return f.groupOf(e) == group })
}

func (f fleet) groupOf(e *fleetv1.Edge) string {
	return choice.GroupIn(f.overrides, e.GetGroup())
}
