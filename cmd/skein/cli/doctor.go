package cli

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/skein-mesh/skein/internal/wait"
	"github.com/skein-mesh/skein/pkg/doctor"
)

// examineInterval is the time between two examinations of the fleet.
const examineInterval = time.Second

// errFindings ends a command with exit code 1 after it has printed its findings.
var errFindings = errors.New("there are findings")

func (a *app) doctorCommand() *cobra.Command {
	duration := 5 * time.Second
	cmd := &cobra.Command{
		Use:   "doctor",
		Short: "Check the fleet for problems and suggest fixes",
		Long: "Checks all routers, presence instances and edges: different views, unreachable topic owners, failing handlers, vanished\n" +
			"processes, a single router or edge, load balancers that ignore weights, paused rebalancing, wrong clocks, mixed\n" +
			"versions or rules, and gossip without a key. Some of these are normal for a moment after a change, so a finding must last for\n" +
			"--for. It also lists the connections, joins and calls that were rejected in the last ten minutes.\n\n" +
			"Exit code 0 means a healthy fleet. 1 means that there are findings, or that no router responds.",
		Example: "  skein doctor\n  skein doctor -o json --for 0s",
		Args:    exactly(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if duration < 0 {
				return usageError{cmd.CommandPath(), fmt.Errorf("for: must not be negative, got %s", duration)}
			}
			d, err := a.diagnose(cmd.Context(), duration)
			if err != nil {
				return err
			}
			if err := a.print(d, d.text()...); err != nil {
				return err
			}
			if len(d.Findings) > 0 {
				return errFindings
			}
			return nil
		},
	}
	cmd.Flags().DurationVar(&duration, "for", duration, "time that a finding must last, such as 5s; 0s reports all immediately")
	return cmd
}

// diagnosis is the result of doctor.
type diagnosis struct {
	Healthy  bool             `json:"healthy"`
	Routers  int              `json:"routers"`
	Presence int              `json:"presence"`
	Edges    int              `json:"edges"`
	Findings []doctor.Finding `json:"findings"`

	// Refusals are no findings: clients without a valid token are usual.
	Refusals []doctor.Refusals `json:"refusals"`
}

// diagnose examines the fleet, and repeats this for the duration while it has findings that
// may be temporary. Findings that the processes report themselves are not repeated.
func (a *app) diagnose(ctx context.Context, duration time.Duration) (diagnosis, error) {
	began := time.Now()
	var d diagnosis
	var uncertain []doctor.Finding
	for first := true; ; first = false {
		fleet, err := a.examine(ctx)
		if err != nil {
			return d, err
		}
		found := doctor.Examine(fleet)
		if !first {
			found = doctor.Lasting(uncertain, found)
		}
		uncertain = found
		findings := append(doctor.Reported(fleet), uncertain...)
		d = diagnosis{
			len(findings) == 0, len(fleet.Routers), len(fleet.Presence), len(fleet.Edges),
			append([]doctor.Finding{}, findings...), append([]doctor.Refusals{}, fleet.Refusals...),
		}
		if len(uncertain) == 0 || time.Since(began) >= duration {
			return d, nil
		}
		if !wait.Sleep(ctx, examineInterval) {
			return d, fmt.Errorf("look again: %w", ctx.Err())
		}
	}
}

func (d diagnosis) text() []any {
	text := []any{}
	for i, f := range d.Findings {
		text = append(text, fmt.Sprintf("%d. %s: %s", i+1, f.Check, f.Text), "   Meaning: "+f.Meaning, "   Fix:     "+f.Do, "")
	}
	found := "Nothing is wrong"
	if len(d.Findings) > 0 {
		found = counted(len(d.Findings), "finding")
	}
	text = append(text, fmt.Sprintf("%s: checked %s, %s and %s.", found,
		counted(d.Routers, "router"), counted(d.Presence, "presence instance"), counted(d.Edges, "edge")))
	if len(d.Refusals) > 0 {
		text = append(text, "", "Rejected in the last 10 minutes:", d.Refusals)
	}
	return text
}
