package output

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/skein-mesh/skein/internal/wait"
)

// Watcher is the flags of a command that can repeat its output.
type Watcher struct {
	Watch    bool
	interval time.Duration
}

// Flags adds the flags to a command.
func (w *Watcher) Flags(cmd *cobra.Command) {
	cmd.Flags().BoolVar(&w.Watch, "watch", false, "repeat the output until ctrl-C")
	cmd.Flags().DurationVar(&w.interval, "interval", 2*time.Second, "time between two outputs of --watch")
}

// Show prints the result of query, once or repeatedly. A terminal shows only the latest
// result. A query that fails is reported and repeated.
func (p *Printer) Show(ctx context.Context, w Watcher, query func(context.Context) (Report, error)) error {
	if !w.Watch {
		r, err := query(ctx)
		if err != nil {
			return err
		}
		return p.PrintVerdict(!r.Partial, r.Value, r.Text...)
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

		if err := p.showAgain(r); err != nil {
			return err
		}
		wait.Sleep(ctx, w.interval) // the next query sees that ctx ended
	}
}

// retrying is the output for a query that failed and is repeated.
func retrying(err error) Report {
	return Report{Value: map[string]string{"error": err.Error()}, Text: []any{"Retrying: " + err.Error()}}
}

func (p *Printer) showAgain(r Report) error {
	if p.JSON {
		return p.write(p.Stdout, r, "")
	}

	var out bytes.Buffer
	if Terminal(p.Stdout) {
		out.WriteString("\x1b[H\x1b[2J") // in one write with the text, so that nothing flickers
	}
	fmt.Fprintln(&out, time.Now().Format(time.TimeOnly))
	if err := p.write(&out, r, ""); err != nil {
		return err
	}
	fmt.Fprintln(&out)

	if _, err := p.Stdout.Write(out.Bytes()); err != nil {
		return fmt.Errorf("print: %w", err)
	}
	return nil
}
