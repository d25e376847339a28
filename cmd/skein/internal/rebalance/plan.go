package rebalance

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/skein-mesh/skein/cmd/skein/internal/command"
	"github.com/skein-mesh/skein/cmd/skein/internal/output"
	fleetv1 "github.com/skein-mesh/skein/proto/gen/skein/fleet/v1"
)

func planCommand(out *output.Printer, api *command.Client) *cobra.Command {
	return &cobra.Command{
		Use:   "plan",
		Short: "Show the moves that would balance the fleet, without moving clients",
		Long: "Shows the current and the intended number of connections of each edge, the moves and their reason, the\n" +
			"load-balancer weights, and the time that the moves would take.",
		Example: "  skein rebalance plan\n" +
			"  skein rebalance plan -o json | jq .moves",
		Args: command.Exactly(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			return api.WithFleet(cmd.Context(), func(c command.Fleet) error {
				resp, err := c.Plan(cmd.Context(), &fleetv1.PlanRequest{})
				if err != nil {
					return fmt.Errorf("make a plan through %s: %w", c.Target, err)
				}
				plan := newPlan(resp.GetPlan(), resp.GetGates())
				return out.Print(plan, plan.text()...)
			})
		},
	}
}
