package rebalance

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/skein-mesh/skein/cmd/skein/internal/command"
	"github.com/skein-mesh/skein/cmd/skein/internal/output"
	"github.com/skein-mesh/skein/internal/cluster"
	fleetv1 "github.com/skein-mesh/skein/proto/gen/skein/fleet/v1"
)

func retireCommand(out *output.Printer, api *command.Client) *cobra.Command {
	return &cobra.Command{
		Use:   "retire GROUP",
		Short: "Confirm that a group may be removed, and rule out an abort to it",
		Long: "Fails if the group is chosen or gets the new clients, as after an abort. Otherwise, a later abort fails\n" +
			"instead of sending the clients to edges that are about to stop. Let a script run it right before it removes\n" +
			"the old group. The command itself stops no edge and moves no client.",
		Example:           "  skein rollout retire blue",
		Args:              command.Exactly("GROUP"),
		ValidArgsFunction: command.CompleteAny(api, command.OfferGroups),
		RunE: func(cmd *cobra.Command, args []string) error {
			group := args[0]
			if cluster.CheckID(group) != nil {
				return command.Usage(cmd, fmt.Errorf("%q is not a valid group; name the old one, such as blue", group))
			}
			return api.WithFleet(cmd.Context(), func(c command.Fleet) error { return retire(cmd.Context(), out, c, group) })
		},
	}
}

func retire(ctx context.Context, out *output.Printer, c command.Fleet, group string) error {
	done := fmt.Sprintf("You can remove the edges of %s.", group)
	req := &fleetv1.OverrideRequest{Change: &fleetv1.OverrideRequest_Retire{Retire: group}}
	return override(ctx, out, c, req, done)
}
