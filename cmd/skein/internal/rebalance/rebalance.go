// Package rebalance has the commands that move clients between edges: rebalance, drain and rollout.
//
// The code for rollouts uses these terms:
//
//   - The source is the old group of edges (--from), and the target is the new group (--to).
//   - A canary moves only a few clients, and moves them back if the target fails them. A plain rollout moves all.
//   - A visitor is a client that connects by itself during a rollout, and not because an edge has moved it.
//   - A tester is a client that the target has before the rollout sends it any, such as one of skein verify.
//   - A forgotten page is an open browser tab that keeps being rejected, for example because its token has expired.
//
// The command takes a [snapshot] of the fleet every second. The [evidence] accumulates the edges' counters from these,
// a [verdict] compares the two groups, and a [watch], or a [trial] for a canary, decides when the command ends.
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
