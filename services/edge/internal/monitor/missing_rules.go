package monitor

import (
	"context"
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/skein-mesh/skein/internal/checks"
	"github.com/skein-mesh/skein/internal/loglimit"
	"github.com/skein-mesh/skein/internal/wait"
	adminv1 "github.com/skein-mesh/skein/proto/gen/skein/admin/v1"
	"github.com/skein-mesh/skein/services/edge/uplink"
)

// Conflict shows operators a conflict between the built-in namespaces and the rules of the routers. The
// uplink finds it, and keeps an edge that has not served clients yet from starting to.
type Conflict struct {
	Edge    string
	Current func() uplink.Conflict
	Held    func() // is called repeatedly while the conflict keeps the edge unready
	Log     *slog.Logger

	openByOmission atomic.Bool // the edge has served clients for a while without the rules of its routers
}

const (
	conflictCheck = 250 * time.Millisecond
	// conflictGrace is the time for a reload of the whole fleet, in which the processes differ.
	conflictGrace    = 3 * time.Second
	conflictReminder = time.Minute

	conflictFix = "Give this edge the namespaces of the routers, usually with the same --config file, and reload or " +
		`restart it. If all topics should be open, say so with namespaces: [{topics: "*"}].`
)

// describeConflict is the part of the texts that both states have.
func describeConflict(c uplink.Conflict) string {
	return fmt.Sprintf("has no namespaces of its own, but at router %s, %s", c.Router, c.Rule)
}

// Unready returns the reason why a conflict keeps the edge unready, or nil.
func (m *Conflict) Unready() error {
	if c := m.Current(); c.Held {
		return fmt.Errorf("this edge %s; give it the same namespaces", describeConflict(c))
	}
	return nil
}

// Findings describes a conflict.
func (m *Conflict) Findings() []*adminv1.Finding {
	c := m.Current()
	if c.Rule == "" {
		return nil
	}
	inGrace := !c.Held && !m.openByOmission.Load()
	if inGrace {
		return nil
	}

	check := checks.EdgeOpen
	meaning := "Anybody who can connect to this edge can join, read and push to every topic."
	if c.Held {
		check = checks.EdgeWithoutRules
		meaning = "It stays unready and rejects all clients, because anybody could join every topic there."
	}
	return check.Findings(checks.Details{
		Subject: m.Edge, Text: "edge " + m.Edge + " " + describeConflict(c),
		Meaning: meaning, Advice: conflictFix,
	})
}

// Run logs a conflict while it lasts.
func (m *Conflict) Run(ctx context.Context) error {
	var lines loglimit.Allowance
	agreed := time.Now()
	for wait.Sleep(ctx, conflictCheck) {
		c, now := m.Current(), time.Now()
		if c.Rule == "" {
			agreed = now
			lines = loglimit.Allowance{}
		}

		open := !c.Held && now.Sub(agreed) >= conflictGrace
		m.openByOmission.Store(open)
		if c.Held {
			m.Held()
		}

		if !open && !c.Held {
			continue
		}
		due := lines.Take(now, conflictReminder, 1)
		if due {
			m.logConflict(ctx, c)
		}
	}
	return nil
}

func (m *Conflict) logConflict(ctx context.Context, c uplink.Conflict) {
	log := m.Log.With("router", c.Router, "rule", c.Rule, "fix", conflictFix)
	if c.Held {
		log.ErrorContext(ctx, "staying unready, because this edge lacks the rules of its routers")
	} else {
		log.WarnContext(ctx, "this edge lacks the rules of its routers, so anybody can join every topic here")
	}
}
