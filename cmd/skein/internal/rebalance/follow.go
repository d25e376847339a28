package rebalance

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/skein-mesh/skein/cmd/skein/internal/command"
	"github.com/skein-mesh/skein/cmd/skein/internal/output"
	"github.com/skein-mesh/skein/internal/checks"
	"github.com/skein-mesh/skein/internal/wait"
	fleetv1 "github.com/skein-mesh/skein/proto/gen/skein/fleet/v1"
)

// follower contains the flags of a command that shows the progress of an operation.
type follower struct {
	detach   bool
	interval time.Duration

	longestGap time.Duration // between two queries, whatever the interval; 0 for no limit
}

func (f *follower) flags(cmd *cobra.Command) {
	cmd.Flags().BoolVar(&f.detach, "detach", false, "start it without waiting for the end")
	cmd.Flags().DurationVar(&f.interval, "interval", time.Second, "time between two updates")
}

// unlessStalled returns u, or ends it with a failure if the planner has given up its moves.
func unlessStalled(u output.Update, s *fleetv1.Status) output.Update {
	for _, g := range s.GetGates() {
		if g.GetName() == checks.StalledGate {
			u.Done, u.Failure = true, fmt.Errorf("%s. %s", g.GetReason(), checks.StalledAdvice)
		}
	}
	return u
}

// confirmations is the number of consecutive updates that must report an absence. A presence
// instance that has just started, or has just been elected, has no reports yet.
const confirmations = 5

// maxTimeouts is the number of timeouts after which a command gives up. In the meantime,
// another presence instance may be elected.
const maxTimeouts = 6

// errInterrupted keeps a script from going on as if the operation had finished.
var errInterrupted = errors.New("interrupted before the end; to start an operation without waiting, use --detach")

// follow shows the progress until it is done or ctx ends; then it prints what
// continues. It repeats failed calls, also to another instance.
func (f *follower) follow(
	ctx context.Context, out *output.Printer, api *command.Client, goesOn string,
	at func(context.Context, command.Fleet) (output.Update, error),
) error {
	p := output.NewProgress(out.Stdout, out.JSON)
	gap := min(f.interval, cmp.Or(f.longestGap, f.interval))

	var shown time.Time
	lastResponse := time.Now()
	for {
		var last output.Update
		err := api.WithFleet(ctx, func(c command.Fleet) error {
			for {
				var err error
				last, err = at(ctx, c)
				if err != nil {
					return err
				}

				lastResponse = time.Now()
				if last.Done || lastResponse.Sub(shown) >= f.interval {
					p.Show(last)
					shown = lastResponse
				}
				if last.Done {
					return nil
				}

				slept := wait.Sleep(ctx, gap)
				if !slept {
					return ctx.Err()
				}
			}
		})

		switch {
		case ctx.Err() != nil: // ctrl-C ends the command, but the operation continues
			p.End(goesOn)
			return errInterrupted
		case err == nil:
			p.End("")
			return last.Failure
		case time.Since(lastResponse) > maxTimeouts*api.Timeout:
			p.End("")
			return err
		}

		p.Show(output.Update{Line: "Retrying: " + err.Error(), View: map[string]string{"error": err.Error()}})
		wait.Sleep(ctx, gap) // the loop checks ctx next
	}
}
