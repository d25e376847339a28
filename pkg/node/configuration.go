package node

import (
	"github.com/skein-mesh/skein/pkg/conf"
	adminv1 "github.com/skein-mesh/skein/proto/gen/skein/admin/v1"
)

// Warn logs warnings about the configuration, and adds them to the findings. Call it before
// the process serves.
func (n *Node) Warn(warnings []conf.Warning) {
	var findings []*adminv1.Finding
	for _, w := range warnings {
		n.telemetry.Log.Warn("check the configuration", "option", w.Option, "problem", w.Text, "fix", w.Fix)
		if w.Minor {
			continue
		}
		text := w.Option + ": " + w.Text // also the subject, because one option can have several warnings
		findings = append(findings, &adminv1.Finding{
			Check: "configuration", Subject: text, Text: text, Advice: w.Fix,
			Meaning: "The process runs, but this setting may not do what you expect.",
		})
	}
	n.AddFindings(func() []*adminv1.Finding { return findings })
}
