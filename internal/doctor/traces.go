package doctor

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/skein-mesh/skein/internal/checks"
	adminv1 "github.com/skein-mesh/skein/proto/gen/skein/admin/v1"
)

// SpanLosses returns the findings about lost spans among those of some processes, by their ids. A process may be nil.
func SpanLosses(nodes map[string]*adminv1.NodeInfo) []Finding {
	var fleet Fleet
	for _, id := range slices.Sorted(maps.Keys(nodes)) {
		for _, f := range nodes[id].GetFindings() {
			overflow := checks.Of(f).Name == checks.TelemetryIncomplete.Name() && f.GetSubject() == checks.SpanQueue
			if overflow || f.GetCheck() == checks.SpansLost.Name() {
				fleet.Reports = append(fleet.Reports, Report{From: id, Finding: FindingOf(f)})
			}
		}
	}
	return Reported(fleet)
}

// TraceWarnings returns the lines that say why an operator will not find the traces that were requested.
func TraceWarnings(withoutCollector []string, losses []Finding) (lines []string) {
	if len(withoutCollector) > 0 {
		const text = "Without a collector, and therefore without traces: %s. Set --otlp-endpoint there."
		lines = append(lines, fmt.Sprintf(text, strings.Join(withoutCollector, ", ")))
	}
	for _, f := range losses {
		lines = append(lines, "", "Traces are lost: "+f.Text, "   Fix: "+f.Do)
	}
	return lines
}
