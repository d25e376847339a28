package rebalance

import (
	"fmt"
	"slices"
	"strings"

	"github.com/skein-mesh/skein/cmd/skein/internal/output"
)

// reason describes the first check that fails.
func (v verdict) reason() string {
	c := v.Checks[slices.IndexFunc(v.Checks, check.fails)]
	text := map[string]string{
		toConnect: "%s rejects about %d of %d clients",
		toStream:  "%s rejects %d of %d streams of server-sent events, and EventSource does not try again",
		toStay:    "%s closes or loses %d of %d connections",
		toJoin:    "%s rejects the joins of %d of %d clients",
		toKeep:    "%s does not keep the channels of about %d of %d clients, which have to join again",
		toPush:    "%s fails the pushes of %d of %d clients",
	}[c.Need]
	return fmt.Sprintf(text, v.to, c.Lost, c.Clients)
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
		if f.Count <= f.Usual {
			line += ", as " + v.from + " does too"
		}
		lines = append(lines, line+".")
	}
	return lines
}

func (f failure) deed() string {
	switch {
	case f.Kind == ofJoins:
		return "rejected " + output.Counted(f.Count, "join")
	case f.Kind == ofCloses:
		return "closed " + output.Counted(f.Count, "connection")
	case f.Kind == ofLosses:
		return "lost " + output.Counted(f.Count, "connection")
	case f.Kind == ofPushes && f.Reason == "rate_limited":
		return fmt.Sprintf("paused its clients for %d s", f.Count)
	case f.Kind == ofPushes && f.Count == 1:
		return "failed 1 push"
	case f.Kind == ofPushes:
		return fmt.Sprintf("failed %d pushes", f.Count)
	default:
		return "rejected " + output.Counted(f.Count, "connection")
	}
}
