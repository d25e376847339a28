package cli

import (
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	fleetv1 "github.com/skein-mesh/skein/proto/gen/skein/fleet/v1"
)

func (a *app) applyCommand() *cobra.Command {
	var f follower
	cmd := &cobra.Command{
		Use:   "apply",
		Short: "Balance the fleet now, even if few connections would move",
		Long: "Starts a plan that is too small to start automatically, and shows its progress until the fleet is balanced. The usual\n" +
			"rates apply. Ctrl-C ends the command but not the plan; skein rebalance pause stops the plan.",
		Example: "  skein rebalance apply\n" +
			"  skein rebalance apply --detach",
		Args: exactly(),
		RunE: func(cmd *cobra.Command, _ []string) error { return a.apply(cmd.Context(), f) },
	}
	f.flags(cmd)
	return cmd
}

// planContinues is printed if the command ends before the plan.
const planContinues = "The plan continues. Check it with: skein rebalance status"

func (a *app) apply(ctx context.Context, f follower) error {
	var plan planView
	err := a.withFleet(ctx, func(c fleetClient) error {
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
	if err := a.print(plan, text...); err != nil || plan.Moves == 0 || f.detach {
		return err
	}
	var w planWatch
	return a.follow(ctx, f.interval, planContinues, w.update)
}

// planWatch stores the latest plan.
type planWatch struct {
	number      uint64
	withoutPlan int // consecutive updates without a plan
}

// update returns the progress. It is done when the plan has ended, or if no plan begins.
func (w *planWatch) update(ctx context.Context, c fleetClient) (progressUpdate, error) {
	s, err := c.status(ctx)
	if err != nil {
		return progressUpdate{}, err
	}
	view := newStatus(s, time.Now())
	l := progressUpdate{line: view.line(), view: view}
	if s.GetCurrent() != nil || s.GetPhase() != fleetv1.Phase_PHASE_BALANCED {
		w.number, w.withoutPlan = max(s.GetCurrent().GetNumber(), w.number), 0
		return l.unlessStalled(s), nil
	}
	records, err := c.history(ctx)
	if err != nil {
		return progressUpdate{}, err
	}
	w.withoutPlan++
	ended := len(records) > 0 && records[0].Number == w.number
	if ended {
		l.line = "Done: " + records[0].String()
	}
	l.done = ended || w.withoutPlan >= confirmations
	return l, nil
}
