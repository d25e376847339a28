package node

import (
	"context"
	"maps"
	"slices"

	"github.com/skein-mesh/skein/internal/checks"
	"github.com/skein-mesh/skein/internal/conf"
	"github.com/skein-mesh/skein/internal/keyfile"
	adminv1 "github.com/skein-mesh/skein/proto/gen/skein/admin/v1"
)

// Reloader reads the configuration of a process again. Its methods are called concurrently.
type Reloader interface {
	// Reload applies the current configuration. by names who requests this, for the log.
	Reload(ctx context.Context, by string) *adminv1.ReloadResult
	// Describe returns the configuration in effect, and what is wrong with it. It does not block.
	Describe() (*adminv1.Configuration, []*adminv1.Finding)
}

// SetReloader lets operators reload the process.
func (n *Node) SetReloader(r Reloader) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.reloader = r
}

// Reload reads the configuration of the process again, as the operator by requests.
func (n *Node) Reload(ctx context.Context, by string) *adminv1.ReloadResult {
	n.mu.Lock()
	r := n.reloader
	n.mu.Unlock()

	result := &adminv1.ReloadResult{Problem: "this program does not reload its configuration"}
	if r != nil {
		result = r.Reload(ctx, by)
	}
	result.Node = n.id
	return result
}

// Warn logs warnings about the configuration, and adds them to the findings.
func (n *Node) Warn(warnings []conf.Warning) {
	n.mu.Lock()
	all := slices.Concat(n.warnings, warnings)
	n.mu.Unlock()
	n.SetWarnings(all)
}

// SetWarnings replaces all warnings about the configuration, and logs the new ones.
func (n *Node) SetWarnings(warnings []conf.Warning) {
	n.mu.Lock()
	known := n.warnings
	n.warnings = warnings
	n.mu.Unlock()

	for _, w := range warnings {
		if !slices.Contains(known, w) {
			n.telemetry.Log.Warn("check the configuration", "option", w.Option, "problem", w.Text, "fix", w.Fix)
		}
	}
}

func (n *Node) describeConfiguration(info *adminv1.NodeInfo) {
	n.mu.Lock()
	warnings, reloader := n.warnings, n.reloader
	info.SharedOptions = maps.Clone(n.shared)
	n.mu.Unlock()

	if reloader != nil {
		info.Configuration, info.Findings = reloader.Describe()
	}

	for _, w := range warnings {
		if w.Minor {
			continue
		}
		info.Findings = append(info.Findings, findingOf(w))
	}
}

func findingOf(w conf.Warning) *adminv1.Finding {
	if w.Text == keyfile.ExampleProblem {
		return checks.ExampleKey.Finding(checks.Details{
			Subject: w.Option, Text: w.Option + " " + w.Text, Advice: w.Fix,
			Meaning: "A key that others know protects nothing: they can use it as your own backend or servers do.",
		})
	}

	text := w.Option + ": " + w.Text // also the subject, because one option can have several warnings
	return checks.Configuration.Finding(checks.Details{
		Subject: text, Text: text, Advice: w.Fix,
		Meaning: "The process runs, but this setting may not do what you expect.",
	})
}
