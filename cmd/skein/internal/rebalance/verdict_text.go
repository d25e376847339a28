package rebalance

import (
	"fmt"
	"strings"

	"github.com/skein-mesh/skein/cmd/skein/internal/output"
)

// reason names the kind of failure that does the most harm.
func (v verdict) reason() string {
	closes, pushes := retries*v.excess(ofCloses), retries*v.excess(ofPushes)
	switch max(closes, pushes, v.excess(ofJoins), v.excess(ofConnections)) {
	case closes:
		return v.to + " closes the connections of its clients"
	case pushes:
		return v.to + " fails the pushes of its clients"
	case v.excess(ofJoins):
		return fmt.Sprintf("%s rejects the joins of its clients, and has %s", v.to, output.Counted(v.Channels, "channel"))
	default:
		return fmt.Sprintf("%s rejects its clients, and has accepted %s", v.to, output.Counted(v.Accepted, "connection"))
	}
}

// achievement is the reason why a verdict has passed.
func (v verdict) achievement() string {
	return fmt.Sprintf("%s has accepted %s with %s", v.to,
		output.Counted(v.Accepted, "connection"), output.Counted(v.Channels, "channel"))
}

// passed returns the verdict with the result of the command.
func (v verdict) passed(err error) *verdict {
	v.Passed = err == nil
	if err != nil {
		v.Reason = err.Error()
	}
	return &v
}

// explain adds the failures to an error, which may be nil.
func (v verdict) explain(err error) error {
	if err == nil || len(v.Failures) == 0 {
		return err
	}
	return fmt.Errorf("%w\n%s", err, strings.Join(v.details(), "\n"))
}

// details returns a line for each cause.
func (v verdict) details() []string {
	var lines []string
	for _, f := range v.Failures {
		line := fmt.Sprintf("%s %s with %s", v.to, f.deed(), f.Reason)
		switch {
		case f.Option == "":
			line += ", which does not count, because it depends on the clients, the load or your handlers."
		case f.Count <= f.Usual:
			line += fmt.Sprintf(", as %s does too; this depends on %s.", v.from, f.Option)
		default:
			line += fmt.Sprintf("; compare its %s with %s.", f.Option, v.from)
		}
		lines = append(lines, line)
	}
	return lines
}

func (f failure) deed() string {
	switch {
	case f.Kind == ofJoins:
		return "rejected " + output.Counted(f.Count, "join")
	case f.Kind == ofCloses:
		return "closed " + output.Counted(f.Count, "connection")
	case f.Reason == "rate_limited":
		return fmt.Sprintf("paused its clients for %d s", f.Count)
	case f.Kind == ofPushes && f.Count == 1:
		return "failed 1 push"
	case f.Kind == ofPushes:
		return fmt.Sprintf("failed %d pushes", f.Count)
	default:
		return "rejected " + output.Counted(f.Count, "connection")
	}
}
