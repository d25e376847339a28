package rebalance

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/skein-mesh/skein/cmd/skein/internal/command"
	"github.com/skein-mesh/skein/cmd/skein/internal/output"
	"github.com/skein-mesh/skein/services/presence/balance/simulate"
)

// simulateCommand is `skein rebalance simulate`.
func simulateCommand(out *output.Printer, env *command.Env) *cobra.Command {
	options := simulate.Default()
	var compare bool
	cmd := &cobra.Command{
		Use:   "simulate",
		Short: "Try rebalancing settings on a simulated fleet",
		Long: "Simulates edges, load balancers and clients in virtual time, with the planner of skein-presence. Prints the number of\n" +
			"closed connections and the minimum that was necessary, the highest load of an edge, and the time until the fleet was\n" +
			"balanced. It needs no running fleet.\n\n" +
			about("Scenarios, --scenario:", simulate.Scenarios()) + "\n" +
			about("Strategies, --strategy:", simulate.Strategies()) + "\n" +
			about("Policies of load balancers, --policy:", simulate.Policies()),
		Args: command.Exactly(),
		Example: "  skein rebalance simulate                                  # an empty edge joins four of 10,000 clients\n" +
			"  skein rebalance simulate --compare                        # and with simpler strategies\n" +
			"  skein rebalance simulate --scenario roll --edges 20\n" +
			"  skein rebalance simulate --clients 50000 --max-moves-per-second 2000 --max-arrivals-per-second 1000\n" +
			"  skein rebalance simulate --policy plain-roundrobin        # a load balancer that ignores weights\n" +
			"  skein rebalance simulate --hidden 0.3 --arrivals 50 --departures 50 --balancers 2",
	}

	env.Bind(cmd, &options)
	cmd.Flags().BoolVar(&compare, "compare", false, "run all strategies and print their results in one table")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if compare {
			return simulateAll(cmd.Context(), out, options)
		}
		return simulateOne(cmd.Context(), out, options)
	}
	return cmd
}

// about lists the values of an option.
func about(title string, choices []simulate.Choice) string {
	var b strings.Builder
	fmt.Fprintln(&b, title)
	for _, c := range choices {
		fmt.Fprintf(&b, "  %-17s %s\n", c.Name, c.About)
	}
	return b.String()
}

func simulateOne(ctx context.Context, out *output.Printer, options simulate.Options) error {
	result, err := simulated(ctx, out, options)
	if err != nil {
		return err
	}

	text := []any{newSimulated(result)}
	if len(result.Events) > 0 {
		text = append(text, "")
	}
	for _, e := range result.Events {
		text = append(text, fmt.Sprintf("%8s  %s", virtual(e.At), e.What))
	}

	for i, p := range slices.Backward(result.Plans) {
		if i == len(result.Plans)-1 {
			text = append(text, "")
		}
		text = append(text, fmt.Sprintf("plan (%s) from %s: %s; %d of %d moved; %s",
			p.Trigger, virtual(p.Began), p.Reason, p.Moved, p.Predicted, cmp.Or(p.Outcome, "still running")))
	}
	return out.Print(result, text...)
}

// simulateAll runs every strategy. It also runs the planner with load balancers that
// ignore weights.
func simulateAll(ctx context.Context, out *output.Printer, options simulate.Options) error {
	runs := []simulate.Options{options}
	runs[0].Strategy = "skein"
	if deaf := "plain-roundrobin"; options.Policy != deaf {
		runs = append(runs, runs[0])
		runs[1].Policy = deaf
	}
	for _, s := range simulate.Strategies() {
		if s.Name != "skein" {
			options.Strategy = s.Name
			runs = append(runs, options)
		}
	}

	var results []*simulate.Result
	for _, run := range runs {
		result, err := simulated(ctx, out, run)
		if err != nil {
			return err
		}
		results = append(results, result)
	}
	return out.Print(results, newSimulated(results...))
}

// simulated is one run. A long run reports its progress.
func simulated(ctx context.Context, out *output.Printer, options simulate.Options) (*simulate.Result, error) {
	lastUpdate := time.Now()
	result, err := simulate.Run(ctx, options, func(now time.Duration, last string) {
		if time.Since(lastUpdate) < 2*time.Second {
			return
		}
		lastUpdate = time.Now()
		fmt.Fprintf(out.Stderr, "skein: %s: %s simulated, %s\n", options.Strategy, output.Span(now), last)
	})
	if err != nil {
		return nil, fmt.Errorf("simulate: %w", err)
	}
	return result, nil
}

// simulatedRow is a row of the results.
type simulatedRow struct {
	Strategy  string `col:"strategy"`
	Policy    string `col:"policy"`
	Closed    int    `col:"closed"`
	Minimum   int    `col:"minimum"`
	Ratio     string `col:"ratio"`
	PerClient string `col:"per client"`
	Peak      string `col:"peak"`
	Balanced  string `col:"balanced after"`
	Arrivals  int    `col:"arrivals/s"`
	Refused   int    `col:"rejected"`
	NotBack   int    `col:"not back"`
	End       string `col:"at the end"`
}

func newSimulated(results ...*simulate.Result) []simulatedRow {
	var rows []simulatedRow
	for _, r := range results {
		row := simulatedRow{
			r.Strategy, r.Policy, r.Moved + r.Drained + r.Lost, r.Minimum, "", fmt.Sprintf("%.2f", r.PerClient), fmt.Sprintf("%.2f", r.Peak),
			"never", r.Arrivals, r.Refused, r.NotReconnected, fmt.Sprintf("%.2f to %.2f", r.Emptiest, r.Fullest),
		}
		if after, ok := r.BalancedAfter(); ok {
			row.Balanced = virtual(after.Seconds())
		}
		if r.Minimum > 0 {
			row.Ratio = fmt.Sprintf("%.2f", r.Ratio)
		}
		rows = append(rows, row)
	}
	return rows
}

// virtual formats a simulated time with tenths of a second.
func virtual(s float64) string { return fmt.Sprintf("%.1fs", s) }
