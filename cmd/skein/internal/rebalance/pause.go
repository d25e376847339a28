package rebalance

import (
	"github.com/spf13/cobra"

	"github.com/skein-mesh/skein/cmd/skein/internal/command"
	"github.com/skein-mesh/skein/cmd/skein/internal/output"
	"github.com/skein-mesh/skein/internal/choice"
	fleetv1 "github.com/skein-mesh/skein/proto/gen/skein/fleet/v1"
)

func pauseCommand(out *output.Printer, api *command.Client) *cobra.Command {
	const done = "Paused. " + choice.PauseEffect + " Continue with: skein rebalance resume"
	return pausing(out, api, true, done, &cobra.Command{
		Use:   "pause",
		Short: "Stop moving connections until resume",
		Long: "Stops all moves, and gives all edges the same load-balancer weight, until: skein rebalance resume.\n" +
			"A group that waits for a rollout keeps the lowest weight.\n" +
			"The edges store the pause, so that it survives a restart of presence. Drains continue, and so does the\n" +
			"abort of a rollout.",
	})
}

func resumeCommand(out *output.Printer, api *command.Client) *cobra.Command {
	return pausing(out, api, false, "Resumed. The planner balances the fleet again.", &cobra.Command{
		Use:   "resume",
		Short: "Continue rebalancing after a pause",
	})
}

// pausing completes a command that pauses or resumes the planner, and then prints done.
func pausing(out *output.Printer, api *command.Client, paused bool, done string, cmd *cobra.Command) *cobra.Command {
	cmd.Args = command.Exactly()
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		return api.WithFleet(cmd.Context(), func(c command.Fleet) error {
			req := &fleetv1.OverrideRequest{Change: &fleetv1.OverrideRequest_Paused{Paused: paused}}
			return override(cmd.Context(), out, c, req, done)
		})
	}
	return cmd
}
