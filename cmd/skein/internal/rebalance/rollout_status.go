package rebalance

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/skein-mesh/skein/cmd/skein/internal/command"
	"github.com/skein-mesh/skein/cmd/skein/internal/output"
	"github.com/skein-mesh/skein/internal/choice"
	fleetv1 "github.com/skein-mesh/skein/proto/gen/skein/fleet/v1"
	"github.com/skein-mesh/skein/services/presence/balance"
)

func rolloutStatusCommand(out *output.Printer, api *command.Client) *cobra.Command {
	return &cobra.Command{
		Use:   "status",
		Short: "Show the progress of a rollout or a rolling restart",
		Long: "Shows which group gets the new clients, and the number of edges and connections of each group. Without a\n" +
			"rollout, it also shows them for each version, which is the progress of a rolling restart.",
		Args: command.Exactly(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			return api.WithFleet(cmd.Context(), func(c command.Fleet) error { return rolloutStatus(cmd.Context(), out, c) })
		},
	}
}

// part is a group of edges, or those of one version.
type part struct {
	Name        string `json:"name"        col:"name"`
	Edges       int    `json:"edges"       col:"edges"`
	Ready       int    `json:"ready"       col:"ready"`
	Draining    int    `json:"draining"    col:"draining"`
	Connections uint64 `json:"connections" col:"connections"`
	Moved       uint64 `json:"moved"       col:"moved"` // since the edges started
}

// parts groups the edges by a key, and sorts the groups by it.
func parts(edges []*fleetv1.Edge, by func(*fleetv1.Edge) string) []part {
	all := map[string]part{}
	for _, e := range edges {
		p := all[by(e)]
		p.Name = by(e)
		p.Edges++
		switch e.GetState() { //nolint:exhaustive // only these states are counted
		case fleetv1.EdgeState_EDGE_STATE_READY:
			p.Ready++
		case fleetv1.EdgeState_EDGE_STATE_DRAINING:
			p.Draining++
		}
		p.Connections += e.GetConnections()
		p.Moved += e.GetMoved()
		all[by(e)] = p
	}
	return slices.SortedFunc(maps.Values(all), func(a, b part) int { return cmp.Compare(a.Name, b.Name) })
}

func rolloutStatus(ctx context.Context, out *output.Printer, c command.Fleet) error {
	edges, err := c.Edges(ctx)
	if err != nil {
		return err
	}
	status, err := c.PlannerStatus(ctx)
	if err != nil {
		return err
	}

	overrides := newOverrides(status.GetOverrides())
	groups := parts(edges, (*fleetv1.Edge).GetGroup)
	versions := parts(edges, (*fleetv1.Edge).GetVersion)
	text := []any{"No rollout was requested. Versions:", "", output.RowsOr(versions, "No edges.")}
	if ended := status.GetOverrides().GetEndedRollout(); ended != nil {
		text[0] = endedLine(ended) + " Versions:"
	}

	switch {
	case overrides.Rollout != nil:
		var t tracker
		text = []any{t.update(edges, status, time.Now()).Line, "", output.RowsOr(groups, "No edges.")}
	case len(groups) > 1:
		text = append(text, "", "Groups:", "", groups)
	}

	chosen := newChoice(status.GetOverrides())
	if line := chosen.sentence(groups); line != "" {
		text = append(text, "", line)
	}

	view := map[string]any{"rollout": overrides.Rollout, "choice": chosen, "groups": groups, "versions": versions}
	return out.Print(view, text...)
}

// watchRollout returns the progress of a rollout. It is also done when another rollout
// replaces it.
func watchRollout(ctx context.Context, c command.Fleet, t *tracker) (output.Update, error) {
	edges, err := c.Edges(ctx)
	if err != nil {
		return output.Update{}, err
	}
	status, err := c.PlannerStatus(ctx)
	if err != nil {
		return output.Update{}, err
	}

	overrides := newOverrides(status.GetOverrides())
	ended := status.GetOverrides().GetEndedRollout()
	switch r := overrides.Rollout; {
	case overrides.Seq < t.seq: // the planner has not received the override yet
		return output.Update{Line: "Waiting for the planner to receive the rollout.", View: overrides}, nil
	case ended != nil:
		update := output.Update{Line: endedLine(ended), View: overrides, Done: true}
		if ended.GetGone() == t.rollout.GetTo() {
			update.Failure = fmt.Errorf("group %s has gone; start its edges, and repeat the rollout", ended.GetGone())
		}
		return update, nil
	case r == nil || r.From != t.rollout.GetFrom() || r.To != t.rollout.GetTo():
		return output.Update{Line: "Another operator replaced the rollout: " + overrides.String(), View: overrides, Done: true}, nil
	}
	return unlessStalled(t.update(edges, status, time.Now()), status), nil
}

// endedLine says why a rollout has ended.
func endedLine(e *fleetv1.EndedRollout) string {
	r := e.GetRollout()
	return fmt.Sprintf("The rollout from %s to %s ended when no %s edge was left.", r.GetFrom(), r.GetTo(), e.GetGone())
}

// rolledView is the progress of a rollout.
type rolledView struct {
	rolloutView

	Moved        uint64          `json:"moved"`        // since the first update
	There        uint64          `json:"there"`        // connections of the new group
	Left         uint64          `json:"left"`         // connections of the old group
	Reconnecting uint64          `json:"reconnecting"` // clients that were moved and have not reconnected
	PerSec       float64         `json:"moves_per_second"`
	Seconds      *output.Seconds `json:"seconds_left"` // null if no client moves
	Gates        []string        `json:"gates"`
	Doubt        string          `json:"doubt,omitempty"` // why the old group may have more connections than Left

	abortable bool
}

// tracker stores earlier states of a rollout to compute its rate.
type tracker struct {
	rollout     *fleetv1.Rollout // started by this command; nil for any rollout
	seq         uint64           // version of the overrides that contain it
	first, last *part            // of the group that is emptied
	at          time.Time
	rate        float64
	total       uint64 // maximum number of connections of both groups
	empty       int    // consecutive updates without a connection

	held map[string]uint64 // connections in the last report of each edge of the old group, by id
}

// update returns the progress of a rollout.
func (t *tracker) update(edges []*fleetv1.Edge, s *fleetv1.Status, now time.Time) output.Update {
	r := newOverrides(s.GetOverrides()).Rollout
	from, to := part{}, part{}
	for _, p := range parts(edges, (*fleetv1.Edge).GetGroup) {
		switch p.Name {
		case r.From:
			from = p
		case r.To:
			to = p
		}
	}

	t.measure(from, now)
	view := rolledView{rolloutView: *r, There: to.Connections, Left: from.Connections, PerSec: t.rate, Gates: []string{}}
	view.abortable = choice.Of(s.GetOverrides()).GetAbortable()

	t.total = max(t.total, from.Connections+to.Connections)
	view.Reconnecting = t.total - from.Connections - to.Connections
	if from.Moved > t.first.Moved {
		view.Moved = from.Moved - t.first.Moved
	}
	if t.rate > 0 {
		view.Seconds = new(output.Seconds(float64(from.Connections) / t.rate))
	}

	view.Doubt = t.unheard(edges, r.From)
	done := t.emptied(from)
	for _, g := range s.GetGates() {
		view.Gates = append(view.Gates, g.GetName())
		if g.GetName() == balance.GateMembership { // the planner knows whether a missing edge's clients have returned
			view.Doubt = g.GetReason()
			done = false
		}
	}
	return output.Update{Line: view.line(), View: view, Done: done}
}

// unheard names an edge of the group that stopped reporting while it served clients, or returns "".
func (t *tracker) unheard(edges []*fleetv1.Edge, group string) string {
	if t.held == nil {
		t.held = map[string]uint64{}
	}

	missing := maps.Clone(t.held)
	for _, e := range edges {
		delete(missing, e.GetId())
		delete(t.held, e.GetId())
		serves := e.GetState() == fleetv1.EdgeState_EDGE_STATE_READY && e.GetConnections() > 0
		if e.GetGroup() == group && serves {
			t.held[e.GetId()] = e.GetConnections()
		}
	}

	if len(missing) == 0 {
		return ""
	}
	id := slices.Min(slices.Collect(maps.Keys(missing)))
	return fmt.Sprintf("%s stopped reporting with %s", id, output.Counted(missing[id], "connection"))
}

// emptied reports whether the group has lost all its connections: its edges report
// none, or have stopped.
func (t *tracker) emptied(from part) bool {
	if from.Connections > 0 {
		t.empty = 0
		return false
	}

	t.empty++
	allReport := from.Edges > 0 && from.Edges >= t.first.Edges
	return allReport || t.empty >= confirmations
}

// measure measures how fast a group loses connections. Edges report every second.
func (t *tracker) measure(from part, now time.Time) {
	switch {
	case t.first == nil:
		t.first, t.last, t.at = &from, &from, now
	case from.Moved != t.last.Moved || now.Sub(t.at) >= 2*time.Second:
		if took := now.Sub(t.at).Seconds(); took > 0 {
			t.rate = max(0, float64(from.Moved)-float64(t.last.Moved)) / took
		}
		t.last, t.at = &from, now
	}
}

// barWidth is the width of the progress bar in characters.
const barWidth = 20

// line returns the progress bar of a rollout with its numbers.
func (v rolledView) line() string {
	if v.Left == 0 && v.Doubt != "" {
		return fmt.Sprintf("%s may have connections left, %s has %d: %s", v.From, v.To, v.There, v.Doubt)
	}
	if v.Left == 0 && !v.abortable {
		return fmt.Sprintf("%s has no connections left, %s has %d.", v.From, v.To, v.There)
	}
	if v.Left == 0 {
		return fmt.Sprintf("%s has no connections left, %s has %d. Undo the rollout with: skein rollout abort", v.From, v.To, v.There)
	}

	share := float64(v.There+v.Reconnecting) / float64(v.There+v.Reconnecting+v.Left)
	filled := int(share * barWidth)
	done := fmt.Sprintf("%d moved", v.Moved)
	if v.Moved == 0 { // since this command started
		done = fmt.Sprintf("%d there", v.There)
	}
	text := fmt.Sprintf("%s to %s [%s%s] %3.0f%%  %s, %d left", v.From, v.To,
		strings.Repeat("#", filled), strings.Repeat("-", barWidth-filled), 100*share, done, v.Left)

	switch {
	case v.Paused:
		return text + ", paused; continue with: skein rollout resume"
	case v.Seconds != nil:
		text += fmt.Sprintf(", %.0f/s, about %s", v.PerSec, *v.Seconds)
	default:
		text += ", at most " + perSecond(v.Rate)
	}
	if len(v.Gates) > 0 {
		text += ", waits for: " + strings.Join(v.Gates, ", ")
	}
	return text
}
