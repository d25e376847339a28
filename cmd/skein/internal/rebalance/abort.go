package rebalance

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/skein-mesh/skein/cmd/skein/internal/command"
	"github.com/skein-mesh/skein/cmd/skein/internal/output"
	"github.com/skein-mesh/skein/internal/choice"
	"github.com/skein-mesh/skein/internal/cluster"
	fleetv1 "github.com/skein-mesh/skein/proto/gen/skein/fleet/v1"
)

func abortCommand(out *output.Printer, api *command.Client) *cobra.Command {
	run := rolloutRun{out: out, api: api}
	backTo := ""
	cmd := &cobra.Command{
		Use:   "abort",
		Short: "Move the clients back to their previous group",
		Long: "Starts the latest rollout in the opposite direction, at the same rate, and shows the progress. It also\n" +
			"works after the rollout has finished, until either group has gone, and while rebalancing is paused.\n" +
			"A second abort fails, and changes nothing.\n\n" +
			"A script cannot know whether somebody else has already gone back, so give it --back-to. The command then\n" +
			"succeeds once that group has all clients, and never moves them to another one.",
		Example: "  skein rollout abort\n" +
			"  skein rollout abort --back-to blue",
		Args: command.Exactly(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if cmd.Flags().Changed("back-to") && cluster.CheckID(backTo) != nil {
				return command.Usage(cmd, fmt.Errorf("back-to: %q is not a valid group; name the old one, such as blue", backTo))
			}

			var status *fleetv1.Status
			err := api.WithFleet(cmd.Context(), func(c command.Fleet) (err error) {
				status, err = c.PlannerStatus(cmd.Context())
				return err
			})
			if err != nil {
				return err
			}

			req, err := abortRequest(status.GetOverrides(), backTo)
			if err != nil {
				return err
			}
			return run.abort(cmd.Context(), req)
		},
	}

	cmd.Flags().StringVar(&backTo, "back-to", "", "group to which the clients must return; use it in scripts")
	_ = cmd.RegisterFlagCompletionFunc("back-to", command.CompleteAny(api, command.OfferGroups)) // the flag exists
	run.flags(cmd)
	return cmd
}

func abortRequest(o *fleetv1.Overrides, backTo string) (*fleetv1.OverrideRequest, error) {
	if backTo != "" {
		return choice.BackTo(o, backTo, defaultRate)
	}

	back, err := choice.Abort(o)
	return request(back), err
}
