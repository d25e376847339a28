// Package manual generates the manual's references of options and commands from their help texts.
package manual

import (
	_ "embed"
	"fmt"
	"strings"

	"github.com/skein-mesh/skein/pkg/conf"
)

//go:embed options.md.txt
var aboutOptions string

// Options returns docs/configuration.md.
func Options(programs []conf.Program) string {
	return aboutOptions + withReleasedAnchors(conf.Catalog(programs...))
}

// withReleasedAnchors keeps links such as #tls-2 working. Until 0.13.0, the page repeated its headings for each
// program, and GitHub numbered the repetitions.
func withReleasedAnchors(catalog string) string {
	repetitions := map[string]int{
		"Main options": 4, "WebSocket and long-poll": 3, "Client authentication": 2, "Client limits": 2,
		"Topics and backends": 3, "Outbox": 1, "Reloading": 4, "Fleet": 4, "TLS": 3, "Rebalancing and draining": 2,
		"Dashboard": 1, "Logs, traces and metrics": 4, "Tuning": 4,
	}

	var b strings.Builder
	for line := range strings.Lines(catalog) {
		b.WriteString(line)
		title := strings.TrimSpace(strings.TrimPrefix(line, "## "))
		if repetitions[title] == 0 {
			continue
		}

		b.WriteString("\n")
		for i := range repetitions[title] {
			fmt.Fprintf(&b, `<a id="%s-%d"></a>`, anchor(title), i+1)
		}
		b.WriteString("\n")
	}
	return b.String()
}

// anchor returns GitHub's name for a heading of words and commas.
func anchor(title string) string {
	return strings.NewReplacer(",", "", " ", "-").Replace(strings.ToLower(title))
}
