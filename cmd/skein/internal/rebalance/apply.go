package rebalance

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/skein-mesh/skein/cmd/skein/internal/command"
	"github.com/skein-mesh/skein/cmd/skein/internal/output"
	fleetv1 "github.com/skein-mesh/skein/proto/gen/skein/fleet/v1"
	"github.com/skein-mesh/skein/services/presence/balance"
)

func applyCommand(out *output.Printer, api *command.Client) *cobra.Command {
	var f follower
	cmd := &cobra.Command{
		Use:   "apply",
		Short: "Balance the fleet now, even if few connections would move",
		Long: "Starts a plan that is too small to start automatically, and shows its progress until the fleet is balanced. The usual\n" +
			"rates apply. Ctrl-C ends the command but not the plan; skein rebalance pause stops the plan.",
		Example: "  skein rebalance apply\n" +
			"  skein rebalance apply --detach",
		Args: command.Exactly(),
		RunE: func(cmd *cobra.Command, _ []string) error { return apply(cmd.Context(), out, api, f) },
	}

	f.flags(cmd)
	return cmd
}

// planContinues is printed if the command ends before the plan.
const planContinues = "The plan continues. Check it with: skein rebalance status"

func apply(ctx context.Context, out *output.Printer, api *command.Client, f follower) error {
	var plan planView
	err := api.WithFleet(ctx, func(c command.Fleet) error {
		resp, err := c.Apply(ctx, &fleetv1.ApplyRequest{})
		if err != nil {
			return fmt.Errorf("apply: %w", err)
		}
		plan = newPlan(resp.GetPlan(), resp.GetGates())
		return nil
	})
	if err != nil {
		return err
	}

	text := plan.text()
	switch {
	case f.detach && plan.Moves > 0:
		text = append(text, "", planContinues)
	case plan.Moves > 0:
		text = append(text, "")
	}
	if err := out.Print(plan, text...); err != nil {
		return err
	}
	if plan.Moves == 0 || f.detach {
		return nil
	}

	var w planWatch
	return f.follow(ctx, out, api, planContinues, w.update)
}

// planWatch stores the latest plan.
type planWatch struct {
	number      uint64
	withoutPlan int // consecutive updates without a plan
	still       standstill
}

// update returns the progress. It is done when the plan has ended, or if no plan begins.
func (w *planWatch) update(ctx context.Context, c command.Fleet) (output.Update, error) {
	fleet, err := takeSnapshot(ctx, c)
	if err != nil {
		return output.Update{}, err
	}

	s := fleet.status
	view := newStatus(s, fleet.at)
	progress := output.Update{Line: view.line(), View: view}
	underWay := s.GetCurrent() != nil || s.GetPhase() != fleetv1.Phase_PHASE_BALANCED
	if underWay {
		w.number = cmp.Or(s.GetCurrent().GetNumber(), w.number) // a new planner numbers its plans anew
		w.withoutPlan = 0
		progress.Failure = w.still.check(fleet, fleet.edges)
		progress.Done = progress.Failure != nil
		return unlessStalled(progress, s), nil
	}

	records, err := history(ctx, c)
	if err != nil {
		return output.Update{}, err
	}

	w.withoutPlan++
	ended := len(records) > 0 && records[0].Number == w.number
	if ended {
		progress.Line = "Done: " + records[0].String()
		if !strings.HasPrefix(records[0].Outcome, balance.Balanced) {
			progress.Failure = errors.New("the plan has ended before the fleet was balanced")
		}
	}
	progress.Done = ended || w.withoutPlan >= confirmations
	if progress.Done && !ended && w.number > 0 {
		progress.Failure = errors.New("presence has no result of the plan; check it with: skein rebalance status")
	}
	return progress, nil
}
