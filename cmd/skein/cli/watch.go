package cli

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/skein-mesh/skein/internal/wait"
)

// watcher is the flags of a command that can repeat its output.
type watcher struct {
	watch    bool
	interval time.Duration
}

func (w *watcher) flags(cmd *cobra.Command) {
	cmd.Flags().BoolVar(&w.watch, "watch", false, "repeat the output until ctrl-C")
	cmd.Flags().DurationVar(&w.interval, "interval", 2*time.Second, "time between two outputs of --watch")
}

// show prints the result of query, once or repeatedly. A terminal shows only the latest
// result. A query that fails is reported and repeated.
func (a *app) show(ctx context.Context, w watcher, query func(context.Context) (report, error)) error {
	if !w.watch {
		r, err := query(ctx)
		if err != nil {
			return err
		}
		return a.write(a.Stdout, r, "  ")
	}
	if w.interval <= 0 {
		return errors.New("interval: must be positive, such as 2s")
	}
	for {
		r, err := query(ctx)
		if ctx.Err() != nil {
			return nil //nolint:nilerr // ctrl-C ends the command
		}
		if err != nil {
			r = retrying(err)
		}
		if err := a.showAgain(r); err != nil {
			return err
		}
		wait.Sleep(ctx, w.interval) // the next query sees that ctx ended
	}
}

// retrying is the output for a query that failed and is repeated.
func retrying(err error) report {
	return report{map[string]string{"error": err.Error()}, []any{"Retrying: " + err.Error()}}
}

func (a *app) showAgain(r report) error {
	if a.common.json() {
		return a.write(a.Stdout, r, "")
	}
	var out bytes.Buffer
	if terminal(a.Stdout) {
		out.WriteString("\x1b[H\x1b[2J") // in one write with the text, so that nothing flickers
	}
	fmt.Fprintln(&out, time.Now().Format(time.TimeOnly))
	if err := a.write(&out, r, ""); err != nil {
		return err
	}
	fmt.Fprintln(&out)
	if _, err := a.Stdout.Write(out.Bytes()); err != nil {
		return fmt.Errorf("print: %w", err)
	}
	return nil
}
