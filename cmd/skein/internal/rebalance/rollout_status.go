package rebalance

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/skein-mesh/skein/cmd/skein/internal/command"
	"github.com/skein-mesh/skein/cmd/skein/internal/output"
	"github.com/skein-mesh/skein/internal/choice"
	fleetv1 "github.com/skein-mesh/skein/proto/gen/skein/fleet/v1"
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
		text[0] = choice.EndedLine(ended) + " Versions:"
	}

	switch {
	case overrides.Rollout != nil:
		var t tracker
		text = []any{t.update(status.GetOverrides().GetRollout(), edges, status, time.Now()).line(), "", output.RowsOr(groups, "No edges.")}
	case len(groups) > 1:
		text = append(text, "", "Groups:", "", groups)
	}

	state := choice.Describe(status, edges, time.Now())
	if overrides.Rollout != nil {
		text = append(text, "", state.GetSummary())
		for _, line := range state.GetDetails() {
			text = append(text, line)
		}
	}

	chosen := newChoice(status.GetOverrides())
	if line := chosen.sentence(groups, overrides.Rollout, state); line != "" {
		text = append(text, "", line)
	}

	view := map[string]any{
		"rollout": overrides.Rollout, "choice": chosen, "groups": groups, "versions": versions,
		"state": stateView{
			output.Words(state.GetStage(), "ROLLOUT_STAGE_"), state.GetCanary(), state.GetSummary(), state.GetDetails(),
			state.GetServing(),
		},
	}
	return out.Print(view, text...)
}

// stateView is the state of a deployment, as the dashboard shows it too.
type stateView struct {
	Stage   string   `json:"stage"`
	Canary  bool     `json:"canary"`
	Summary string   `json:"summary"`
	Details []string `json:"details,omitempty"`
	Serving string   `json:"serving"` // the group that gets the new clients
}
