package reload

import (
	"cmp"
	"context"
	"strings"
	"time"

	"go.opentelemetry.io/otel/metric"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/skein-mesh/skein/internal/checks"
	"github.com/skein-mesh/skein/pkg/metrics"
	adminv1 "github.com/skein-mesh/skein/proto/gen/skein/admin/v1"
)

// state is what operators see of the configuration. It is replaced as a whole.
type state struct {
	file           string
	connect        string // in the file
	sources        *adminv1.Sources
	watched        bool
	loaded         time.Time
	rules          []map[string]string // for each target
	fixed          []map[string]string // likewise
	values         []map[string]string // likewise
	restart        []string            // changed options that need a restart
	problem        string              // why the latest reload failed
	secretsProblem string              // why a changed file of secrets was rejected
	outdated       bool                // the file has changes that nobody has requested to reload
}

// The results of a reload.
const (
	applied = iota
	unchanged
	rejected
	results
)

// finish publishes the result of a reload.
func (r *Reloader[C]) finish(ctx context.Context, s *state, by string, changed []string, err error) {
	r.state.Store(s)
	switch {
	case err != nil:
		r.counts[rejected].Add(1)
		r.tel.Log.ErrorContext(ctx, "the new configuration is rejected; the previous one stays in effect", "by", by, "error", text(err))
	case len(changed) == 0:
		r.counts[unchanged].Add(1)
		r.tel.Log.InfoContext(ctx, "configuration reloaded", "by", by, "changed", []string{})
	default:
		r.counts[applied].Add(1)
		r.tel.Log.WarnContext(ctx, "configuration reloaded", "by", by, "changed", changed) // also with the log level of skein dev
	}
}

func (r *Reloader[C]) observe() error {
	set := metrics.New(r.tel.Meter)
	reloads := set.Counter("skein.config.reloads", "", "Reloads of the configuration, by result: applied, unchanged or rejected.")
	valid := set.Gauge("skein.config.valid", "", "0 while the process rejects its changed configuration and runs an earlier one, otherwise 1.")
	restart := set.Gauge("skein.config.restart_needed", "", "Changed options that apply only after a restart.")

	return set.Observe(func(o metric.Observer) {
		for i, name := range [results]string{"applied", "unchanged", "rejected"} {
			metrics.Int(o, reloads, r.counts[i].Load(), "result", name)
		}
		s := r.state.Load()
		metrics.Bool(o, valid, s.problem == "" && s.secretsProblem == "")
		metrics.Int(o, restart, len(s.restart))
	})
}

// view is the reloader of one target. It implements [node.Reloader].
type view[C any] struct {
	*Reloader[C]

	target int
}

// Describe implements [node.Reloader].
func (v view[C]) Describe() (*adminv1.Configuration, []*adminv1.Finding) {
	s := v.state.Load()
	c := &adminv1.Configuration{
		File: strings.ToValidUTF8(s.file, "?"), Watched: s.watched, Loaded: timestamppb.New(s.loaded),
		Problem: cmp.Or(s.problem, s.secretsProblem), NeedsRestart: s.restart, Rules: s.rules[v.target],
		ConnectInFile: s.connect, Sources: s.sources, Fixed: s.fixed[v.target], Values: s.values[v.target],
	}

	var findings []*adminv1.Finding
	if c.GetProblem() != "" {
		line := OneLine(c.GetProblem())
		findings = append(findings, checks.ConfigurationRejected.Finding(checks.Details{
			Subject: line, Text: "The changed configuration is rejected: " + line,
			Meaning: "The process keeps its previous settings. After a restart, it would fail or use the faulty file.",
			Advice:  "Repair the file. Without watch_config, then run skein config reload.",
		}))
	}
	if keys := strings.Join(s.restart, ", "); keys != "" {
		findings = append(findings, checks.RestartNeeded.Finding(checks.Details{
			Subject: keys, Text: "These changed options need a restart: " + keys,
			Meaning: "The process still uses their previous values.", Advice: "Restart the process, or restore the previous values in the file.",
		}))
	}
	if s.outdated {
		findings = append(findings, checks.ReloadNeeded.Finding(checks.Details{
			Subject: c.GetFile(), Text: c.GetFile() + " has changed, but was not reloaded",
			Meaning: "The process still uses the previous settings.", Advice: "Run skein config reload, or set watch_config.",
		}))
	}
	return c, findings
}

// sourcesOf returns the names of the settings that a configuration was read from.
func sourcesOf(own Own) *adminv1.Sources {
	given, ignored := own.Settings()
	sources := &adminv1.Sources{Given: given}
	for _, s := range ignored {
		setting := &adminv1.IgnoredSetting{Key: s.Key, Variable: s.Variable, Readers: s.Readers}
		sources.Ignored = append(sources.Ignored, setting)
	}
	return sources
}

// OneLine joins the lines of a problem that lists several errors.
func OneLine(problem string) string {
	return strings.NewReplacer(":\n  ", ": ", "\n  ", "; ", "\n", "; ").Replace(problem)
}
