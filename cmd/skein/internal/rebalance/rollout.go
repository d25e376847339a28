package rebalance

import (
	"cmp"
	"fmt"
	"math"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/skein-mesh/skein/cmd/skein/internal/command"
	"github.com/skein-mesh/skein/cmd/skein/internal/output"
	"github.com/skein-mesh/skein/internal/choice"
	"github.com/skein-mesh/skein/internal/cluster"
	"github.com/skein-mesh/skein/internal/conf"
	fleetv1 "github.com/skein-mesh/skein/proto/gen/skein/fleet/v1"
)

// rolloutFlags select the groups and the rate of a rollout.
type rolloutFlags struct {
	follower

	from, to, rate, canary string
	continues              bool
}

// RolloutCommand returns skein rollout.
func RolloutCommand(out *output.Printer, api *command.Client) *cobra.Command {
	var f rolloutFlags
	cmd := &cobra.Command{
		Use:                        "rollout --from GROUP --to GROUP",
		SuggestionsMinimumDistance: 2,
		Short:                      "Move connections from one group of edges to another",
		Long: "Moves all clients from one group of edges to another, such as from blue to green, and shows the progress. The load\n" +
			"balancer sends new clients to the new group immediately. Run it again to change the rate. The edges store the\n" +
			"rollout, so that it survives a restart of presence. It ends when either group has gone.\n" +
			"The edge flag --group sets the group of an edge. If no edge is named blue, edges without a group count as blue.\n\n" +
			"The command fails if the rollout is aborted or replaced, if the new group keeps crashing, or if you interrupt\n" +
			"it. It also fails if clearly more clients than in the old group cannot connect, stay connected, join or push,\n" +
			"whatever the reason. The rollout stays in effect then, so go back with: skein rollout abort\n\n" +
			"With --canary, it moves only a few clients, and watches them for 35 s. If they are served, the rollout is\n" +
			"paused, and --continue completes it. Otherwise the clients go back, and the command fails. A canary also fails\n" +
			"if the namespaces of the groups differ, or if no client arrives.\n\n" +
			"Neither sees whether broadcasts reach the clients, so first run skein verify against the new edges.",
		Example: "  skein rollout --from blue --to green --canary 20\n" +
			"  skein rollout --from blue --to green --continue\n" +
			"  skein rollout --from blue --to green --rate 500/s\n" +
			"  skein rollout pause\n" +
			"  skein rollout abort\n" +
			"  skein rollout status",
		Args: command.Unknown,
		RunE: func(cmd *cobra.Command, _ []string) error {
			// A script whose variables are empty must neither succeed, nor lose its canary.
			given := cmd.Flags().Changed
			if !given("from") && !given("to") && !given("canary") && !given("continue") {
				return cmd.Help()
			}
			r, err := f.rollout(given("canary"))
			if err != nil {
				return command.Usage(cmd, err)
			}

			run := rolloutRun{follower: f.follower, out: out, api: api}
			switch {
			case r.GetCanary() != nil:
				return run.try(cmd.Context(), r)
			case !f.continues:
				return run.roll(cmd.Context(), request(r))
			case !given("rate"):
				r.Rate = 0 // keeps the rate of the canary
			}
			return run.proceed(cmd.Context(), r)
		},
	}

	cmd.Flags().StringVar(&f.from, "from", "", "group to move clients away from")
	cmd.Flags().StringVar(&f.to, "to", "", "group that receives the clients")
	cmd.Flags().StringVar(&f.rate, "rate", perSecond(defaultRate), "maximum number of connections to move per second, such as 500/s")
	cmd.Flags().StringVar(&f.canary, "canary", "",
		"move only this number of clients or this share, such as 20 or 5%, and go back unless they are served; use at least 20")
	cmd.Flags().BoolVar(&f.continues, "continue", false,
		"complete the rollout of a canary that has passed, and fail if somebody has aborted it; use it in scripts")
	f.flags(cmd)
	for _, name := range []string{"from", "to"} {
		_ = cmd.RegisterFlagCompletionFunc(name, command.CompleteAny(api, command.OfferGroups)) // the flag exists
	}

	cmd.AddCommand(
		pauseRolloutCommand(out, api, "pause", "Stop moving clients until resume, and send new ones to the old group", true),
		pauseRolloutCommand(out, api, "resume", "Continue the rollout after a pause", false),
		abortCommand(out, api),
		retireCommand(out, api),
		rolloutStatusCommand(out, api),
	)
	return cmd
}

// rollout checks all flags before the first call.
func (f *rolloutFlags) rollout(withCanary bool) (*fleetv1.Rollout, error) {
	var p conf.Problems
	for _, group := range []struct{ flag, name string }{{"from", f.from}, {"to", f.to}} {
		p.Check(group.name != "", "%s: missing; name a group of edges with --%[1]s GROUP", group.flag)
		p.Check(group.name == "" || cluster.CheckID(group.name) == nil, "%s: %q is not a valid group; use letters, digits, '-', '.' and '_'", group.flag, group.name)
	}
	p.Check(f.from == "" || f.from != f.to, "from, to: both are %q; name two groups", f.from)

	rate, err := parseRate(f.rate)
	p.Check(err == nil, "rate: %w", err)
	r := &fleetv1.Rollout{From: f.from, To: f.to, Rate: rate, Paused: withCanary}

	if withCanary {
		r.Canary, err = parseCanary(f.canary)
		p.Check(err == nil, "canary: %w", err)
		p.Check(!f.detach, "canary, detach: a canary must wait for its verdict; remove --detach")
		p.Check(!f.continues, "canary, continue: run the canary first, and then the command with --continue")
	}
	return r, p.Err()
}

// Rates in moves per second.
const (
	defaultRate = 500
	maxRate     = 1e6 // the highest that presence accepts
)

// parseRate reads a number of moves in a second: "500/s" or "500".
func parseRate(s string) (float64, error) {
	rate, err := strconv.ParseFloat(strings.TrimSuffix(s, "/s"), 64)
	if err != nil || math.IsNaN(rate) || rate <= 0 || rate > maxRate {
		return 0, fmt.Errorf("%q is not a rate; use a number up to %g, such as 500/s", s, maxRate)
	}
	return rate, nil
}

func request(r *fleetv1.Rollout) *fleetv1.OverrideRequest {
	return &fleetv1.OverrideRequest{Change: &fleetv1.OverrideRequest_Rollout{Rollout: r}}
}

func pauseRolloutCommand(out *output.Printer, api *command.Client, name, short string, paused bool) *cobra.Command {
	return &cobra.Command{
		Use:   name,
		Short: short,
		Args:  command.Exactly(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			return api.WithFleet(cmd.Context(), func(c command.Fleet) error {
				status, err := c.PlannerStatus(cmd.Context())
				if err != nil {
					return err
				}
				req, err := choice.Amend(status.GetOverrides(), paused)
				if err != nil {
					return err
				}

				r := req.GetRollout()
				text := fmt.Sprintf("Paused. No client moves from %s to %s until: skein rollout resume", r.GetFrom(), r.GetTo())
				if !paused {
					edges, err := c.Edges(cmd.Context())
					if err != nil {
						return err
					}
					text = cmp.Or(choice.Obstacle(status.GetOverrides(), r, edges), resumed(status.GetOverrides().GetRollout()))
				}
				return override(cmd.Context(), out, c, req, text)
			})
		},
	}
}

// resumed describes the effect of a resume on a rollout.
func resumed(before *fleetv1.Rollout) string {
	if !before.GetPaused() {
		return "No rollout is paused. Check the latest one with: skein rollout status"
	}
	return fmt.Sprintf("The rollout from %s to %s continues at %s.",
		before.GetFrom(), before.GetTo(), perSecond(before.GetRate()))
}
