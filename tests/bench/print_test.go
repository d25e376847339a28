//go:build bench && linux

package bench

import (
	"fmt"
	"math"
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

// column has the figures of all runs of one load against one server.
type column struct {
	name string
	runs [][]figure
}

// median returns the median of the i-th figure, or NaN without a run.
func (c column) median(i int) float64 {
	if len(c.runs) == 0 {
		return math.NaN()
	}
	var values []float64
	for _, run := range c.runs {
		values = append(values, run[i].value)
	}
	slices.Sort(values)
	return (values[len(values)/2] + values[(len(values)-1)/2]) / 2
}

// printHead begins a table in Markdown.
func printHead(columns []column) {
	fmt.Printf("\n%s\n\n", maxProcs()) //nolint:forbidigo // the table is the output
	var cells []string
	for _, c := range columns {
		cells = append(cells, c.name)
	}
	printLine("row", "figure", append(cells, "ratio"), "target")
	printLine("---", "---", slices.Repeat([]string{"---"}, len(columns)+1), "---")
}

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
		ratio := columns[0].median(i) / columns[len(columns)-1].median(i)
		printLine(row, f.name, append(cells, number(ratio)), f.target.judge(columns[0].median(i), ratio))
	}
}

func printLine(row, name string, cells []string, goal string) {
	var line strings.Builder
	for _, cell := range cells {
		fmt.Fprintf(&line, " %14s |", cell)
	}
	fmt.Printf("| %-12s | %-40s |%s %-23s |\n", row, name, &line, goal) //nolint:forbidigo // the table is the output
}

// number rounds to three digits.
func number(v float64) string {
	if math.IsNaN(v) {
		return "-"
	}
	rounded, _ := strconv.ParseFloat(fmt.Sprintf("%.3g", v), 64)
	return strconv.FormatFloat(rounded, 'f', -1, 64)
}
