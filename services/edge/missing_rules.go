package edge

import (
	"context"
	"fmt"
	"reflect"
	"time"

	"github.com/skein-mesh/skein/internal/checks"
	"github.com/skein-mesh/skein/internal/loglimit"
	"github.com/skein-mesh/skein/internal/wait"
	"github.com/skein-mesh/skein/pkg/namespace"
	"github.com/skein-mesh/skein/pkg/wsframe"
	adminv1 "github.com/skein-mesh/skein/proto/gen/skein/admin/v1"
	"github.com/skein-mesh/skein/services/edge/uplink"
)

// This file shows operators a conflict between the built-in namespaces and the rules of the routers. The
// uplink finds it, and keeps an edge that has not served clients yet from starting to.

const (
	conflictCheck = 250 * time.Millisecond
	// conflictGrace is the time for a reload of the whole fleet, in which the processes differ.
	conflictGrace    = 3 * time.Second
	conflictReminder = time.Minute

	conflictFix = "Give this edge the namespaces of the routers, usually with the same --config file, and reload or " +
		`restart it. If all topics should be open, say so with namespaces: [{topics: "*"}].`
)

// hasBuiltInNamespaces reports whether nothing has replaced or changed the list of [Default]. An equal list
// from a file is a decision of the operator.
func (c Config) hasBuiltInNamespaces() bool {
	return len(c.builtIn) > 0 && reflect.DeepEqual(c.Namespaces, namespace.Default()) &&
		&c.Namespaces[0] == &c.builtIn[0]
}

// describeConflict is the part of the texts that both states have.
func describeConflict(c uplink.Conflict) string {
	return fmt.Sprintf("has no namespaces of its own, but at router %s, %s", c.Router, c.Rule)
}

// missingRules returns the reason why a conflict keeps the edge unready, or nil.
func (e *Edge) missingRules() error {
	if c := e.uplink.Conflict(); c.Held {
		return fmt.Errorf("this edge %s; give it the same namespaces", describeConflict(c))
	}
	return nil
}

// conflictFindings describes a conflict.
func (e *Edge) conflictFindings() []*adminv1.Finding {
	c := e.uplink.Conflict()
	if c.Rule == "" || !c.Held && !e.openByOmission.Load() {
		return nil
	}
	check, meaning := checks.EdgeOpen, "Anybody who can connect to this edge can join, read and push to every topic."
	if c.Held {
		check = checks.EdgeWithoutRules
		meaning = "It stays unready and rejects all clients, because anybody could join every topic there."
	}
	return check.Findings(checks.Details{
		Subject: e.cfg.ID, Text: "edge " + e.cfg.ID + " " + describeConflict(c),
		Meaning: meaning, Advice: conflictFix,
	})
}

// watchConflict logs a conflict while it lasts.
func (e *Edge) watchConflict(ctx context.Context) error {
	var lines loglimit.Allowance
	for agreed := time.Now(); wait.Sleep(ctx, conflictCheck); {
		c, now := e.uplink.Conflict(), time.Now()
		if c.Rule == "" {
			agreed, lines = now, loglimit.Allowance{}
		}
		open := !c.Held && now.Sub(agreed) >= conflictGrace
		e.openByOmission.Store(open)
		if c.Held {
			for conn := range e.clients.conns { // They came before the first router, and should try another edge.
				conn.Close(wsframe.CodeRestart, "this edge is not ready")
			}
		}
		if (open || c.Held) && lines.Take(now, conflictReminder, 1) {
			e.logConflict(ctx, c)
		}
	}
	return nil
}

func (e *Edge) logConflict(ctx context.Context, c uplink.Conflict) {
	log := e.deps.Telemetry.Log.With("router", c.Router, "rule", c.Rule, "fix", conflictFix)
	if c.Held {
		log.ErrorContext(ctx, "staying unready, because this edge lacks the rules of its routers")
	} else {
		log.WarnContext(ctx, "this edge lacks the rules of its routers, so anybody can join every topic here")
	}
}
