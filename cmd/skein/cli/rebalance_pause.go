package cli

import (
	"github.com/spf13/cobra"

	fleetv1 "github.com/skein-mesh/skein/proto/gen/skein/fleet/v1"
)

func (a *app) pauseCommand() *cobra.Command {
	return a.pausing("pause", true, "Stop moving connections until resume",
		"Stops all moves, and gives all edges the same load-balancer weight, until: skein rebalance resume.\n"+
			"The edges store the pause, so that it survives a restart of presence. Drains continue.",
		"Paused. No connection moves until: skein rebalance resume")
}

func (a *app) resumeCommand() *cobra.Command {
	return a.pausing("resume", false, "Continue rebalancing after a pause", "", "Resumed. The planner balances the fleet again.")
}

func (a *app) pausing(name string, paused bool, short, long, done string) *cobra.Command {
	return &cobra.Command{
		Use:   name,
		Short: short,
		Long:  long,
		Args:  exactly(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			return a.withFleet(cmd.Context(), func(c fleetClient) error {
				return a.override(cmd.Context(), c, &fleetv1.OverrideRequest{Change: &fleetv1.OverrideRequest_Paused{Paused: paused}}, done)
			})
		},
	}
}
