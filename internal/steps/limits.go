package steps

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/skein-mesh/skein/internal/checks"
	"github.com/skein-mesh/skein/internal/loglimit"
	adminv1 "github.com/skein-mesh/skein/proto/gen/skein/admin/v1"
)

// reached is what a process knows about one limit.
type reached struct {
	mu      sync.Mutex // guards the fields below
	times   window
	total   uint64 // see [Recent.ReachedInTotal]
	lasts   bool   // see [Recent.Exceeds]
	example string
	lines   loglimit.Allowance
}

// Reached counts that a limit has applied once. It calls example at most once per second.
func (r *Recent) Reached(l Limit, example func() string) {
	if r == nil {
		return
	}

	about := limits[l]
	_, due := r.Count(about.name, "limit reached", time.Now())
	if !due {
		return
	}

	text := excerpt(example())
	r.SetExample(about.name, "limit reached", []any{"example", text, "effect", about.effect, "fix", about.fix})
	r.update(l, func(state *reached) bool {
		state.example = text
		return true
	})
}

// ReachedInTotal is for a limit that is counted elsewhere. total is that count since the start.
func (r *Recent) ReachedInTotal(l Limit, total uint64) {
	r.update(l, func(state *reached) bool {
		if total <= state.total {
			return false
		}

		now := time.Now()
		state.times.add(now, total-state.total)
		state.total = total
		state.example = fmt.Sprintf("cases in the last 10 minutes: %d", state.times.sum(now))
		return true
	})
}

// Exceeds is for a limit that applies until something shrinks. It describes what exceeds it now, or is empty.
func (r *Recent) Exceeds(l Limit, what string) {
	r.update(l, func(state *reached) bool {
		state.lasts, state.example = what != "", excerpt(what)
		return state.lasts
	})
}

// update changes the state of a limit. If change reports that the limit applies, it logs one line in ten minutes.
func (r *Recent) update(l Limit, change func(*reached) bool) {
	if r == nil {
		return
	}

	state, about := &r.limits[l], limits[l]
	state.mu.Lock()
	applies := change(state)
	logged := false
	if applies {
		logged = state.lines.Take(time.Now(), minutes*time.Minute, 1)
	}
	example := state.example
	state.mu.Unlock()
	if !logged {
		return
	}

	level := slog.LevelWarn
	if about.routine {
		level = slog.LevelInfo
	}
	r.log.Log(context.Background(), level, "a limit is reached", //nolint:forbidigo // the line is about many requests
		"limit", about.name, "example", example, "effect", about.effect, "fix", about.fix)
}

// LimitFindings describes the limits of [Recent.ReachedInTotal] and [Recent.Exceeds]. Those of [Recent.Reached]
// are in [Recent.List] instead, because single clients reach them in a healthy fleet.
func (r *Recent) LimitFindings() (all []*adminv1.Finding) {
	for l := range allLimits {
		state := &r.limits[l]
		state.mu.Lock()
		if state.lasts || state.times.sum(time.Now()) > 0 {
			all = append(all, LimitFinding(l, state.example))
		}
		state.mu.Unlock()
	}
	return all
}

// LimitFinding describes one limit. example may be empty.
func LimitFinding(l Limit, example string) *adminv1.Finding {
	about := limits[l]
	text := "the limit " + about.name + " is reached"
	if example != "" {
		text += ": " + example
	}
	return checks.LimitReached.Finding(checks.Details{
		Subject: about.name, Text: text, Meaning: about.effect, Advice: about.fix,
	})
}
