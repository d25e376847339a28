// Package rebalance has the commands that move clients between edges: rebalance, drain and rollout.
package rebalance

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/skein-mesh/skein/cmd/skein/internal/command"
	"github.com/skein-mesh/skein/cmd/skein/internal/output"
	fleetv1 "github.com/skein-mesh/skein/proto/gen/skein/fleet/v1"
)

// Command returns skein rebalance.
func Command(out *output.Printer, api *command.Client, env *command.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use:                        "rebalance",
		SuggestionsMinimumDistance: 2,
		Short:                      "Show and control the rebalancing of connections",
		Long: "The elected presence instance keeps the edges balanced. " +
			"It sets the load-balancer weights of the edges, and moves as few\n" +
			"clients as possible. These commands show its plans, pause them, or start one now.",
		Example: "  skein rebalance plan\n" +
			"  skein rebalance apply\n" +
			"  skein rebalance status edge-3",
		Args: command.Unknown,
		RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}

	cmd.AddCommand(
		planCommand(out, api),
		applyCommand(out, api),
		pauseCommand(out, api),
		resumeCommand(out, api),
		statusCommand(out, api),
		historyCommand(out, api),
		simulateCommand(out, env),
	)
	return cmd
}

// override changes the operator overrides. It prints done, or all overrides as JSON.
func override(
	ctx context.Context, out *output.Printer, c command.Fleet, req *fleetv1.OverrideRequest, done string,
) error {
	resp, err := c.Override(ctx, req)
	if err != nil {
		return err
	}
	return out.Print(newOverrides(resp.GetOverrides()), done)
}
