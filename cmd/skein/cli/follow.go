package cli

import (
	"context"
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	"github.com/charmbracelet/x/term"
	"github.com/spf13/cobra"

	"github.com/skein-mesh/skein/internal/display"
	"github.com/skein-mesh/skein/internal/stalled"
	"github.com/skein-mesh/skein/internal/wait"
	fleetv1 "github.com/skein-mesh/skein/proto/gen/skein/fleet/v1"
)

// follower contains the flags of a command that shows the progress of an operation.
type follower struct {
	detach   bool
	interval time.Duration
}

func (f *follower) flags(cmd *cobra.Command) {
	cmd.Flags().BoolVar(&f.detach, "detach", false, "start it without waiting for the end")
	cmd.Flags().DurationVar(&f.interval, "interval", time.Second, "time between two updates")
}

// progressUpdate is the state of the fleet after one query.
type progressUpdate struct {
	line    string // for text output
	view    any    // for JSON output
	done    bool
	failure error // why the operation will not finish; nil if it may
}

// unlessStalled returns u, or ends it with a failure if the planner has given up its moves.
func (u progressUpdate) unlessStalled(s *fleetv1.Status) progressUpdate {
	for _, g := range s.GetGates() {
		if g.GetName() == stalled.Gate {
			u.done, u.failure = true, fmt.Errorf("%s. %s", g.GetReason(), stalled.Advice)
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

// follow shows the progress until it is done or ctx ends; then it prints what
// continues. It repeats failed calls, also to another instance.
func (a *app) follow(ctx context.Context, interval time.Duration, goesOn string, at func(context.Context, fleetClient) (progressUpdate, error)) error {
	p := progress{out: a.Stdout, json: a.common.json(), width: width(a.Stdout)}
	lastResponse := time.Now()
	for {
		var last progressUpdate
		err := a.withFleet(ctx, func(c fleetClient) error {
			for !last.done {
				var err error
				if last, err = at(ctx, c); err != nil {
					return err
				}
				lastResponse = time.Now()
				p.show(last)
				if !last.done && !wait.Sleep(ctx, interval) {
					return ctx.Err()
				}
			}
			return nil
		})
		switch {
		case ctx.Err() != nil: // ctrl-C ends the command, but the operation continues
			p.end(goesOn)
			return nil //nolint:nilerr // ctrl-C is not an error
		case err == nil:
			p.end("")
			return last.failure
		case time.Since(lastResponse) > maxTimeouts*a.common.Timeout:
			p.end("")
			return err
		}
		p.show(progressUpdate{line: "Retrying: " + err.Error(), view: map[string]string{"error": err.Error()}})
		wait.Sleep(ctx, interval) // the loop checks ctx next
	}
}

// progress prints updates. On a terminal, each update replaces the previous one.
// Otherwise, each change is a new line.
type progress struct {
	out   io.Writer
	json  bool
	width int // of the terminal in characters, 0 for none
	last  string
}

// width returns the width of a terminal in characters, or 0 for other writers.
func width(stream any) int {
	f, ok := stream.(*os.File)
	if !ok || !term.IsTerminal(f.Fd()) {
		return 0
	}
	w, _, err := term.GetSize(f.Fd())
	if err != nil || w < 2 {
		return 80
	}
	return w
}

func (p *progress) show(l progressUpdate) {
	line := l.line
	if p.json {
		var text strings.Builder
		if encode(&text, l.view, "") != nil {
			return // views are plain structs
		}
		line = strings.TrimSuffix(text.String(), "\n")
	}
	if line == p.last {
		return
	}
	p.last = line
	line = display.Text(line)
	if p.json || p.width == 0 {
		fmt.Fprintln(p.out, line)
		return
	}
	if runes := []rune(line); len(runes) >= p.width {
		line = string(runes[:p.width-2]) + "…" // a line that wraps could not be replaced
	}
	fmt.Fprint(p.out, "\r\x1b[K"+line) // no newline, so that the next update replaces the line
}

// end keeps the last update on the screen, and prints a final message unless it is empty.
func (p *progress) end(word string) {
	if p.json {
		return
	}
	if p.width > 0 && p.last != "" {
		fmt.Fprintln(p.out)
	}
	if word != "" {
		fmt.Fprintln(p.out, word)
	}
}
