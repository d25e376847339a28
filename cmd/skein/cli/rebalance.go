package cli

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	fleetv1 "github.com/skein-mesh/skein/proto/gen/skein/fleet/v1"
)

func (a *app) rebalanceCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:                        "rebalance",
		SuggestionsMinimumDistance: 2,
		Short:                      "Show and control the rebalancing of connections",
		Long: "The elected presence instance keeps the edges balanced. It sets the load-balancer weights of the edges, and moves as few\n" +
			"clients as possible. These commands show its plans, pause them, or start one now.",
		Example: "  skein rebalance plan\n" +
			"  skein rebalance apply\n" +
			"  skein rebalance status edge-3",
		Args: unknownCommand,
		RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	cmd.AddCommand(
		a.planCommand(),
		a.applyCommand(),
		a.pauseCommand(),
		a.resumeCommand(),
		a.statusCommand(),
		a.historyCommand(),
		a.simulateCommand(),
	)
	return cmd
}

// fleetClient calls one presence instance about edges and their planner.
type fleetClient struct {
	fleetv1.RebalanceServiceClient
	fleetv1.FleetServiceClient

	target string
}

// withFleet connects to a presence instance, calls use, and closes the connection.
func (a *app) withFleet(ctx context.Context, use func(fleetClient) error) error {
	return a.with(ctx, a.presence, func(r remote) error {
		return use(fleetClient{fleetv1.NewRebalanceServiceClient(r), fleetv1.NewFleetServiceClient(r), r.Target()})
	})
}

// status returns the status of the planner.
func (c fleetClient) status(ctx context.Context) (*fleetv1.Status, error) {
	resp, err := c.Status(ctx, &fleetv1.StatusRequest{})
	if err != nil {
		return nil, fmt.Errorf("read the rebalancing status through %s: %w", c.target, err)
	}
	return resp.GetStatus(), nil
}

// edges returns the load reports of the edges.
func (c fleetClient) edges(ctx context.Context) ([]*fleetv1.Edge, error) {
	resp, err := c.List(ctx, &fleetv1.ListRequest{})
	if err != nil {
		return nil, fmt.Errorf("list the edges through %s: %w", c.target, err)
	}
	return resp.GetFleet().GetEdges(), nil
}

// override changes the operator overrides. It prints done, or all overrides as JSON.
func (a *app) override(ctx context.Context, c fleetClient, req *fleetv1.OverrideRequest, done string) error {
	resp, err := c.Override(ctx, req)
	if err != nil {
		return err
	}
	return a.print(newOverrides(resp.GetOverrides()), done)
}
