package rebalance

import (
	"github.com/spf13/cobra"

	"github.com/skein-mesh/skein/cmd/skein/internal/command"
	"github.com/skein-mesh/skein/cmd/skein/internal/output"
	"github.com/skein-mesh/skein/internal/choice"
	fleetv1 "github.com/skein-mesh/skein/proto/gen/skein/fleet/v1"
)

func abortCommand(out *output.Printer, api *command.Client) *cobra.Command {
	var f follower
	cmd := &cobra.Command{
		Use:   "abort",
		Short: "Move the clients back to their previous group",
		Long: "Starts the latest rollout in the opposite direction, at the same rate, and shows the progress. It also\n" +
			"works after the rollout has finished, until either group has gone. A second abort fails, and changes nothing.",
		Args: command.Exactly(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			var status *fleetv1.Status
			err := api.WithFleet(cmd.Context(), func(c command.Fleet) (err error) {
				status, err = c.PlannerStatus(cmd.Context())
				return err
			})
			if err != nil {
				return err
			}

			back, err := choice.Abort(status.GetOverrides())
			if err != nil {
				return err
			}
			return roll(cmd.Context(), out, api, back, f)
		},
	}
	f.flags(cmd)
	return cmd
}
