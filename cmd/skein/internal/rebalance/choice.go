package rebalance

import (
	"fmt"
	"slices"
	"time"

	"github.com/skein-mesh/skein/internal/choice"
	fleetv1 "github.com/skein-mesh/skein/proto/gen/skein/fleet/v1"
)

// choiceView says which group gets the new clients.
type choiceView struct {
	Chosen  string    `json:"chosen"`
	Waiting string    `json:"waiting"`
	Since   time.Time `json:"since"`
	State   string    `json:"state"`
}

// newChoice returns nil if no group is chosen.
func newChoice(o *fleetv1.Overrides) *choiceView {
	c := choice.Of(o)
	state := choice.StateOf(c)
	if state == choice.Open {
		return nil
	}

	since := c.GetSince().AsTime().Truncate(time.Second)
	return &choiceView{Chosen: c.GetChosen(), Waiting: c.GetWaiting(), Since: since, State: string(state)}
}

// String returns the group and the time.
func (v *choiceView) String() string { return v.Chosen + ", since " + v.since() }

func (v *choiceView) since() string { return v.Since.Format(time.DateTime) + " UTC" }

// sentence describes the choice among the groups that run, or is "" if there is nothing to say. v and r may be nil.
func (v *choiceView) sentence(groups []part, r *rolloutView, state *fleetv1.RolloutState) string {
	runs := func(name string) bool {
		return slices.ContainsFunc(groups, func(g part) bool { return g.Name == name })
	}

	if v == nil {
		if runs(choice.Blue) && runs(choice.Green) {
			return "No group is chosen, so the numbers of clients decide which one gets the new ones."
		}
		return ""
	}

	text := fmt.Sprintf("Group %s has been chosen since %s.", v.Chosen, v.since())
	held := r != nil && r.Paused && v.State == string(choice.Abortable)
	switch {
	case state.GetStandIn() != "":
		text += " " + state.GetStandIn()
	case held && state.GetServing() == v.Waiting:
		text += fmt.Sprintf(" While the rollout is paused, %s gets the new clients.", v.Waiting)
	case held:
		text += fmt.Sprintf(" For now, %s gets the new clients.", v.Chosen)
	}
	return text
}
