// Package checks has one row for each kind of problem that skein doctor and the dashboard report. The row says how
// much the problem matters. The code that observes the problem describes it with [Row.Finding].
package checks

import (
	"slices"
	"time"

	adminv1 "github.com/skein-mesh/skein/proto/gen/skein/admin/v1"
	fleetv1 "github.com/skein-mesh/skein/proto/gen/skein/fleet/v1"
)

// Class says how the findings of one check are treated.
type Class struct {
	Name     string
	Level    fleetv1.Level // in the dashboard
	Delay    time.Duration // before the dashboard shows it, because many problems exist for a moment after a change
	Runbook  string        // anchor of a section in docs/runbook.md
	Guide    string        // the page in docs that explains a check without an alert
	Note     bool          // doctor exits with 0 instead of 1
	Headline string        // replaces "Nothing is wrong" above a note; may be empty
	SentAs   string        // the note that the last release shows instead; empty if it knows this one
}

// Row is a check of the table. Only a row can make a finding, and only this package can make a row.
type Row struct{ class *Class }

// Details describe one occurrence of a problem.
type Details struct {
	Subject string // the faulty part; findings with the same check and subject are merged
	Text    string // the fault, in one sentence
	Meaning string // its effect on clients
	Advice  string // what an operator can do
}

// Name returns the name that users see.
func (r Row) Name() string { return r.class.Name }

// Finding returns a finding of this check.
func (r Row) Finding(d Details) *adminv1.Finding {
	f := &adminv1.Finding{Check: r.Name(), Subject: d.Subject, Text: d.Text, Meaning: d.Meaning, Advice: d.Advice}
	if r.class.SentAs != "" {
		f.Check, f.SpecificCheck = r.class.SentAs, r.Name()
	}
	return f
}

// Findings returns a list with one finding of this check.
func (r Row) Findings(d Details) []*adminv1.Finding { return []*adminv1.Finding{r.Finding(d)} }

// All returns the checks in the order of the table.
func All() (all []Class) {
	for _, c := range table {
		all = append(all, *c)
	}
	return all
}

// Named returns the check with a name. A check of a later release, or of a program that embeds Skein, is a notice
// for which doctor exits with 1.
func Named(name string) Class {
	if i := slices.IndexFunc(table, func(c *Class) bool { return c.Name == name }); i >= 0 {
		return *table[i]
	}
	return Class{Name: name, Level: notice, Runbook: otherProblems}
}

// Of returns the most specific check of a finding that this release knows.
func Of(f *adminv1.Finding) Class {
	if specific := Named(f.GetSpecificCheck()); specific.Note {
		return specific
	}
	return Named(f.GetCheck())
}
