//go:build bench && linux

package bench

import (
	"fmt"
	"math"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// figure is one result of a run.
type figure struct {
	name   string
	value  float64
	target target
}

// target limits the ratio of the first column to the last one, or the value of the first
// column. The zero value is no target.
type target struct{ min, max, value float64 }

func atMost(ratio float64) target  { return target{max: ratio} }
func atLeast(ratio float64) target { return target{min: ratio} }
func upTo(value float64) target    { return target{value: value} }

func (g target) judge(value, ratio float64) string {
	met := map[bool]string{true: "met", false: "missed"}
	switch {
	case g.value > 0 && !math.IsNaN(value):
		return fmt.Sprintf("value up to %g: %s", g.value, met[value <= g.value])
	case math.IsNaN(ratio):
		return ""
	case g.max > 0:
		return fmt.Sprintf("at most %g: %s", g.max, met[ratio <= g.max])
	case g.min > 0:
		return fmt.Sprintf("at least %g: %s", g.min, met[ratio >= g.min])
	}
	return ""
}

// column has the figures of all runs or slices of one load against one server.
type column struct {
	name string
	runs [][]figure
}

// median returns the median of the i-th figure, or NaN without a run.
func (c column) median(i int) float64 {
	var values []float64
	for _, run := range c.runs {
		values = append(values, run[i].value)
	}
	return quantile(values, 0.5)
}

// ratios divides the i-th figure of each run or slice by that of another server in the same round.
func (c column) ratios(other column, i int) (list []float64) {
	for round := range min(len(c.runs), len(other.runs)) {
		if ratio := c.runs[round][i].value / other.runs[round][i].value; !math.IsNaN(ratio) && !math.IsInf(ratio, 0) {
			list = append(list, ratio)
		}
	}
	return list
}

// quantile interpolates between the two nearest values. It returns NaN if there are none.
func quantile(values []float64, q float64) float64 {
	if len(values) == 0 {
		return math.NaN()
	}
	sorted := slices.Sorted(slices.Values(values))
	at := q * float64(len(sorted)-1)
	below, above := sorted[int(at)], sorted[int(math.Ceil(at))]
	return below + (above-below)*(at-math.Floor(at))
}

// printHead begins a table in Markdown.
func printHead(columns []column) {
	fmt.Printf("\n%s\n%s\n", maxProcs(), inherited()) //nolint:forbidigo // the table is the output
	var cells []string
	for _, c := range columns {
		cells = append(cells, c.name)
	}
	for _, c := range columns[1:] {
		cells = append(cells, "ratio to "+c.name)
	}
	printLine("row", "figure", cells, "target")
	printLine("---", "---", slices.Repeat([]string{"---"}, len(cells)), "---")
}

// inherited returns a warning for each variable that changes the settings of a server. Values could be secret.
func inherited() string {
	var warnings strings.Builder
	for _, variable := range os.Environ() {
		if name, _, _ := strings.Cut(variable, "="); name != "SKEIN_BIN" && changesServers.MatchString(name) {
			fmt.Fprintf(&warnings, "warning: the servers inherit %s, which overrides their settings\n", name)
		}
	}
	return warnings.String()
}

var changesServers = regexp.MustCompile(`^(SKEIN_|CENTRIFUGO_|OTEL_|GOGC$|GOMEMLIMIT$)`)

func printRows(row string, columns []column) {
	measured := slices.IndexFunc(columns, func(c column) bool { return len(c.runs) > 0 })
	if measured < 0 {
		return
	}
	for i, f := range columns[measured].runs[0] {
		var cells []string
		for _, c := range columns {
			cells = append(cells, number(c.median(i)))
		}
		ratio := math.NaN()
		for _, c := range columns[1:] {
			ratios := columns[0].ratios(c, i)
			ratio = quantile(ratios, 0.5)
			cell := number(ratio)
			if len(ratios) >= 3 {
				cell += fmt.Sprintf(" (%s to %s)", number(quantile(ratios, 0.25)), number(quantile(ratios, 0.75)))
			}
			cells = append(cells, cell)
		}
		printLine(row, f.name, cells, f.target.judge(columns[0].median(i), ratio))
	}
}

func printLine(row, name string, cells []string, goal string) {
	var line strings.Builder
	for i, cell := range cells {
		width := 11
		if i > len(cells)/2 { // a ratio
			width = 22
		}
		fmt.Fprintf(&line, " %*s |", width, cell)
	}
	fmt.Printf("| %-18s | %-40s |%s %-23s |\n", row, name, &line, goal) //nolint:forbidigo // the table is the output
}

// number rounds to three digits.
func number(v float64) string {
	if math.IsNaN(v) {
		return "-"
	}
	rounded, _ := strconv.ParseFloat(fmt.Sprintf("%.3g", v), 64)
	return strconv.FormatFloat(rounded, 'f', -1, 64)
}
