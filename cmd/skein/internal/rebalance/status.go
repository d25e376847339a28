package rebalance

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/skein-mesh/skein/cmd/skein/internal/command"
	"github.com/skein-mesh/skein/cmd/skein/internal/output"
	fleetv1 "github.com/skein-mesh/skein/proto/gen/skein/fleet/v1"
)

func statusCommand(out *output.Printer, api *command.Client) *cobra.Command {
	var w output.Watcher
	cmd := &cobra.Command{
		Use:   "status [EDGE]",
		Short: "Show why connections move, or why not",
		Long: "Shows the current plan, the reasons to wait, what operators requested, and warnings. For each edge, or the given\n" +
			"one, it shows the intended number of connections with the reason, the load-balancer weight, the presence instance\n" +
			"that set the weight, and the time since a load balancer read it.",
		Example:           "  skein rebalance status\n  skein rebalance status edge-3 --watch",
		Args:              command.Exactly("EDGE?"),
		ValidArgsFunction: command.CompleteFirst(api, command.OfferEdges),
		RunE: func(cmd *cobra.Command, args []string) error {
			return out.Show(cmd.Context(), w, func(ctx context.Context) (output.Report, error) {
				var view explainedFleet
				err := api.WithFleet(ctx, func(c command.Fleet) (err error) {
					view, err = explain(ctx, c, args)
					return err
				})
				return output.Report{Value: view, Text: view.text(len(args) > 0)}, err
			})
		},
	}

	w.Flags(cmd)
	return cmd
}

// explain returns the status of the planner, with the details of one edge or of all edges.
func explain(ctx context.Context, c command.Fleet, only []string) (explainedFleet, error) {
	status, err := c.PlannerStatus(ctx)
	if err != nil {
		return explainedFleet{}, err
	}
	edges, err := c.Edges(ctx)
	if err != nil {
		return explainedFleet{}, err
	}

	view := explainedFleet{newStatus(status, time.Now()), []explained{}}
	for _, e := range edges {
		if len(only) == 0 || e.GetId() == only[0] {
			view.Edges = append(view.Edges, newExplained(e, view.Plan.Edges))
		}
	}

	if len(only) > 0 && len(view.Edges) == 0 {
		return view, fmt.Errorf("no edge %q reports to presence; skein top lists those that do", only[0])
	}
	return view, nil
}

// statusView is the status of the planner.
type statusView struct {
	Planner   string        `json:"planner"`
	Phase     string        `json:"phase"`
	Current   *recordView   `json:"current"`
	Plan      planView      `json:"plan"`
	Overrides overridesView `json:"overrides"`
	Choice    *choiceView   `json:"choice"`
	Warnings  []string      `json:"warnings"`
}

// explainedFleet is the status of the planner with its reasons for each edge.
type explainedFleet struct {
	statusView

	Edges []explained `json:"edges"`
}

type explained struct {
	shareView

	Moved   uint64      `json:"moved"          col:"moved so far,detail"`  // since the edge started
	HintsOf string      `json:"hints_of"       col:"weight set by,detail"` // presence instance that it follows
	Since   output.Ago  `json:"weight_seconds" col:"weight set,detail"`    // when the weight changed
	Polled  *output.Ago `json:"polled_seconds" col:"weight read,detail"`   // by a load balancer; nil if none did
}

func newStatus(s *fleetv1.Status, now time.Time) statusView {
	view := statusView{
		Planner: s.GetPlanner(), Phase: output.Words(s.GetPhase(), "PHASE_"), Plan: newPlan(s.GetPlan(), s.GetGates()),
		Overrides: newOverrides(s.GetOverrides()), Warnings: append([]string{}, s.GetWarnings()...),
		Choice: newChoice(s.GetOverrides()),
	}
	if r := s.GetCurrent(); r != nil {
		current := newRecord(r, now)
		view.Current = &current
	}
	return view
}

func newExplained(e *fleetv1.Edge, shares []shareView) explained {
	view := explained{
		shareView: shareView{
			Edge: e.GetId(), Group: e.GetGroup(), Version: e.GetVersion(), State: output.Words(e.GetState(), "EDGE_STATE_"),
			Connections: e.GetConnections(), Target: e.GetConnections(), Published: output.Percent(e.GetWeight()), Weight: output.Percent(e.GetWeight()),
			Reason: "not planned yet",
		},
		Moved: e.GetMoved(), Since: output.Ago(e.GetWeightAgeMs()) / 1000, HintsOf: e.GetPlanner(),
	}

	if i := slices.IndexFunc(shares, func(s shareView) bool { return s.Edge == e.GetId() }); i >= 0 {
		view.Target = shares[i].Target
		view.Moves = shares[i].Moves
		view.Weight = shares[i].Weight
		view.Reason = shares[i].Reason
	}

	if e.GetPolled() {
		view.Polled = new(output.Ago(e.GetPollAgeMs()) / 1000)
	}
	return view
}

// meaning explains a phase.
func meaning(phase string) string {
	switch phase {
	case "balanced":
		return "no connection needs to move"
	case "waiting":
		return "connections should move, but have to wait"
	case "weighting":
		return "load balancers receive new weights before connections move"
	case "moving":
		return "connections are moving"
	case "draining":
		return "an edge drains, and its clients connect to the remaining edges"
	case "paused":
		return "an operator paused rebalancing; continue with: skein rebalance resume"
	}
	return "unknown to this version of skein"
}

// line is the status in one line.
func (s statusView) line() string {
	text := s.Phase
	switch {
	case s.Current != nil:
		text += ": " + s.Current.String()
		if s.Plan.Moves > 0 {
			text += fmt.Sprintf("; %d left, about %s", s.Plan.Moves, s.Plan.Seconds)
		}
	case s.Plan.Moves > 0:
		text += fmt.Sprintf(": %s to move", output.Counted(s.Plan.Moves, "connection"))
	default:
		text += ": " + meaning(s.Phase)
	}

	parts := []string{text}
	for _, g := range s.Plan.Gates {
		parts = append(parts, fmt.Sprintf("waits for %s: %s", g.Name, g.Reason))
	}
	return strings.Join(parts, "; ")
}

func (v explainedFleet) text(one bool) []any {
	fields := [][2]string{{"planner", v.Planner}, {"phase", v.Phase + ": " + meaning(v.Phase)}}
	if v.Current != nil {
		fields = append(fields, [2]string{"plan", v.Current.String()})
	}
	fields = append(fields, [2]string{"to move", v.Plan.sum()}, [2]string{"requested", v.Overrides.String()})
	if v.Choice != nil {
		fields = append(fields, [2]string{"chosen", v.Choice.String()})
	}

	for _, g := range v.Plan.Gates {
		fields = append(fields, [2]string{"waits for", g.Name + ": " + g.Reason})
	}
	for _, warning := range v.Warnings {
		fields = append(fields, [2]string{"warning", warning})
	}

	text := []any{fields, ""}
	if one && len(v.Edges) == 1 {
		return append(text, v.Edges[0])
	}
	return append(text, output.RowsOr(v.Edges, "No edges."))
}
