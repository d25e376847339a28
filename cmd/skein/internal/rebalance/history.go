package rebalance

import (
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/skein-mesh/skein/cmd/skein/internal/command"
	"github.com/skein-mesh/skein/cmd/skein/internal/output"
	fleetv1 "github.com/skein-mesh/skein/proto/gen/skein/fleet/v1"
)

func historyCommand(out *output.Printer, api *command.Client) *cobra.Command {
	return &cobra.Command{
		Use:     "history",
		Short:   "List the latest plans with their reasons and results",
		Long:    "Lists the latest 100 plans of the elected presence instance, the newest first. A newly elected instance starts a new list.",
		Example: "  skein rebalance history -o json | jq '.[0].after'",
		Args:    command.Exactly(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			return api.WithFleet(cmd.Context(), func(c command.Fleet) error {
				records, err := history(cmd.Context(), c)
				if err != nil {
					return err
				}
				return out.Print(records, output.RowsOr(records, "No plans yet."))
			})
		},
	}
}

// recordView is a current or completed rebalance.
type recordView struct {
	Number    uint64         `json:"number"    col:"plan"`
	Began     time.Time      `json:"began"     col:"began"`
	Seconds   output.Seconds `json:"seconds"   col:"took"` // until its end, or until now
	Trigger   string         `json:"trigger"   col:"trigger"`
	Predicted uint64         `json:"predicted" col:"planned"`
	Moved     uint64         `json:"moved"     col:"moved"`
	Reason    string         `json:"reason"    col:"reason"`
	Outcome   string         `json:"outcome"   col:"outcome"` // "" while it runs
	Before    []shareView    `json:"before"`
	After     []shareView    `json:"after"`
}

func newRecord(r *fleetv1.Record, now time.Time) recordView {
	if r.GetEnded() != nil {
		now = r.GetEnded().AsTime()
	}

	began := r.GetBegan().AsTime()
	return recordView{
		Number: r.GetNumber(), Trigger: output.Words(r.GetTrigger(), "TRIGGER_"), Reason: r.GetReason(),
		Began: began, Seconds: output.Seconds(max(now.Sub(began).Seconds(), 0)), Predicted: r.GetPredicted(), Moved: r.GetMoved(),
		Outcome: r.GetOutcome(), Before: newShares(r.GetBefore()), After: newShares(r.GetAfter()),
	}
}

// String is the record in one line.
func (r recordView) String() string {
	text := fmt.Sprintf("plan %d moved %d of %d in %s", r.Number, r.Moved, r.Predicted, r.Seconds)
	if r.Moved > r.Predicted {
		text = fmt.Sprintf("plan %d moved %d instead of %d in %s", r.Number, r.Moved, r.Predicted, r.Seconds)
	}
	if r.Outcome != "" {
		text += ": " + r.Outcome
	}
	return text
}

// history returns the latest plans.
func history(ctx context.Context, c command.Fleet) ([]recordView, error) {
	resp, err := c.History(ctx, &fleetv1.HistoryRequest{})
	if err != nil {
		return nil, fmt.Errorf("list plans through %s: %w", c.Target, err)
	}

	records := make([]recordView, 0, len(resp.GetRecords()))
	for _, r := range resp.GetRecords() {
		records = append(records, newRecord(r, time.Now()))
	}
	return records, nil
}
