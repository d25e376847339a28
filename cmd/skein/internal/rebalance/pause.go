package rebalance

import (
	"github.com/spf13/cobra"

	"github.com/skein-mesh/skein/cmd/skein/internal/command"
	"github.com/skein-mesh/skein/cmd/skein/internal/output"
	"github.com/skein-mesh/skein/cmd/skein/internal/remote"
	fleetv1 "github.com/skein-mesh/skein/proto/gen/skein/fleet/v1"
)

func pauseCommand(out *output.Printer, api *remote.Client) *cobra.Command {
	return pausing(out, api, "pause", true, "Stop moving connections until resume",
		"Stops all moves, and gives all edges the same load-balancer weight, until: skein rebalance resume.\n"+
			"The edges store the pause, so that it survives a restart of presence. Drains continue.",
		"Paused. No connection moves until: skein rebalance resume")
}

func resumeCommand(out *output.Printer, api *remote.Client) *cobra.Command {
	return pausing(out, api, "resume", false, "Continue rebalancing after a pause", "",
		"Resumed. The planner balances the fleet again.")
}

func pausing(
	out *output.Printer, api *remote.Client, name string, paused bool, short, long, done string,
) *cobra.Command {
	return &cobra.Command{
		Use:   name,
		Short: short,
		Long:  long,
		Args:  command.Exactly(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			return api.WithFleet(cmd.Context(), func(c remote.Fleet) error {
				req := &fleetv1.OverrideRequest{Change: &fleetv1.OverrideRequest_Paused{Paused: paused}}
				return override(cmd.Context(), out, c, req, done)
			})
		},
	}
}
