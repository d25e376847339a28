package rebalance

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/skein-mesh/skein/cmd/skein/internal/command"
	"github.com/skein-mesh/skein/cmd/skein/internal/output"
	fleetv1 "github.com/skein-mesh/skein/proto/gen/skein/fleet/v1"
)

// DrainCommand returns skein drain.
func DrainCommand(out *output.Printer, api *command.Client) *cobra.Command {
	var f follower
	undo := false
	cmd := &cobra.Command{
		Use:   "drain EDGE",
		Short: "Move all clients away from an edge",
		Long: "Makes an edge reject new clients and close its connections one after the other, " +
			"so that the clients reconnect to the\n" +
			"other edges. The command ends when the edge has no connections left. " +
			"Then stop the edge, or let it accept clients\n" +
			"again with --undo. The drain survives a restart of presence, and ends with a restart of the edge.\n\n" +
			"Clients move only as fast as your handlers admit them again, as far as drain-deadline of the edge allows. The\n" +
			"progress says what limits the speed.",
		Example: "  skein drain edge-3\n" +
			"  skein drain edge-3 --undo",
		Args:              command.Exactly("EDGE"),
		ValidArgsFunction: command.CompleteFirst(api, command.OfferEdges),
		RunE: func(cmd *cobra.Command, args []string) error {
			if undo {
				return undrain(cmd.Context(), out, api, args[0])
			}
			return drain(cmd.Context(), out, api, args[0], f)
		},
	}

	cmd.Flags().BoolVar(&undo, "undo", false, "cancel the drain: the edge accepts clients again")
	f.flags(cmd)
	return cmd
}

func undrain(ctx context.Context, out *output.Printer, api *command.Client, edge string) error {
	return api.WithFleet(ctx, func(c command.Fleet) error {
		request := &fleetv1.OverrideRequest{Change: &fleetv1.OverrideRequest_Undrain{Undrain: edge}}
		return override(ctx, out, c, request, edge+" accepts clients again.")
	})
}

func drain(ctx context.Context, out *output.Printer, api *command.Client, edge string, f follower) error {
	err := api.WithFleet(ctx, func(c command.Fleet) error {
		resp, err := c.Override(ctx, &fleetv1.OverrideRequest{Change: &fleetv1.OverrideRequest_Drain{Drain: edge}})
		if err != nil || !f.detach {
			return err
		}
		return out.Print(newOverrides(resp.GetOverrides()), edge+" drains. Check it with: skein top")
	})
	if err != nil || f.detach {
		return err
	}

	d := drainTracker{edge: edge}
	continues := edge + " continues to drain."
	return f.follow(ctx, out, api, continues, func(ctx context.Context, c command.Fleet) (output.Update, error) {
		edges, err := c.Edges(ctx)
		if err != nil {
			return output.Update{}, err
		}
		return d.update(edges), nil
	})
}

// drainTracker remembers the last report of an edge that drains.
type drainTracker struct {
	edge   string
	held   uint64 // connections in that report
	missed int    // updates since then
}

// update returns the progress of the drain.
func (d *drainTracker) update(edges []*fleetv1.Edge) output.Update {
	if i := slices.IndexFunc(edges, func(e *fleetv1.Edge) bool { return e.GetId() == d.edge }); i >= 0 {
		d.held, d.missed = edges[i].GetConnections(), 0
		return draining(edges[i])
	}

	d.missed++
	if d.missed < confirmations {
		view := drainView{Edge: d.edge, State: "missing"}
		return output.Update{Line: d.edge + " does not report to presence.", View: view}
	}

	view := drainView{Edge: d.edge, State: "gone"}
	if d.held == 0 {
		return output.Update{Line: d.edge + " has left the fleet.", View: view, Done: true}
	}
	view.Doubt = fmt.Sprintf("%s stopped reporting with %s", d.edge, output.Counted(d.held, "connection"))
	line := view.Doubt + ". If it still runs, it may have some left."
	return output.Update{Line: line, View: view, Done: true, Failure: errors.New("the drain is not confirmed")}
}

// drainView is the progress of a drain.
type drainView struct {
	Edge        string `json:"edge"`
	State       string `json:"state"` // "missing" if it does not report, later "gone"
	Connections uint64 `json:"connections"`
	Limit       string `json:"limit,omitempty"`   // "delay", "spread", "handler", "deadline" or "requests"
	Handler     string `json:"handler,omitempty"` // with the limits "handler" and "deadline"
	Doubt       string `json:"doubt,omitempty"`   // why an edge that is gone may still have connections
}

// draining returns the progress of an edge that reports.
func draining(e *fleetv1.Edge) output.Update {
	id := e.GetId()
	view := drainView{Edge: id, State: output.Words(e.GetState(), "EDGE_STATE_"), Connections: e.GetConnections()}
	if pace := e.GetPace(); pace != nil {
		view.Limit = output.Words(pace.GetLimit(), "PACE_LIMIT_")
		view.Handler = pace.GetHandler()
	}

	left := output.Counted(e.GetConnections(), "connection")
	switch {
	case e.GetState() != fleetv1.EdgeState_EDGE_STATE_DRAINING:
		return output.Update{Line: fmt.Sprintf("%s does not drain yet: %s", id, left), View: view}
	case e.GetConnections() > 0:
		return output.Update{Line: fmt.Sprintf("%s drains: %s left%s", id, left, limitOf(e.GetPace())), View: view}
	}
	line := id + " has no connections left. Stop it, or let it accept clients again with --undo."
	return output.Update{Line: line, View: view, Done: true}
}

// limitOf says what limits a drain, as the end of a line.
func limitOf(pace *fleetv1.Pace) string {
	switch pace.GetLimit() {
	case fleetv1.PaceLimit_PACE_LIMIT_DELAY:
		return "; waiting until load balancers have noticed the drain (drain_delay)"
	case fleetv1.PaceLimit_PACE_LIMIT_SPREAD:
		return "; limited by drain_spread"
	case fleetv1.PaceLimit_PACE_LIMIT_HANDLER:
		left := time.Duration(pace.GetDeadlineMs()) * time.Millisecond //nolint:gosec // from a duration
		return fmt.Sprintf("; limited by handler %s, for at most %s more (drain_deadline)",
			pace.GetHandler(), left.Round(time.Second))
	case fleetv1.PaceLimit_PACE_LIMIT_DEADLINE:
		return fmt.Sprintf("; faster than handler %s admits them, so clients wait longer; raise drain_deadline",
			pace.GetHandler())
	case fleetv1.PaceLimit_PACE_LIMIT_REQUESTS:
		return "; waiting for the replies to their requests"
	default:
		return ""
	}
}
