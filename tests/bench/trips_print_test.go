//go:build bench && linux

package bench

import (
	"fmt"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// tripResults is a table of round trips. Each figure has only one lane that writes it.
type tripResults struct {
	title      string
	variants   []string
	contenders []contender
	lines      []tripLine
}

type tripLine struct {
	name    string
	limits  []float64   // for each variant, or one for all
	figures [][]float64 // for each contender and variant
}

func (r *tripResults) add(name string, limits []float64) {
	line := tripLine{name: name, limits: limits}
	for range r.contenders {
		line.figures = append(line.figures, slices.Repeat([]float64{absent}, len(r.variants)))
	}
	r.lines = append(r.lines, line)
}

// printTrips prints the tables as README.md has them.
func printTrips(tables []*tripResults) {
	var out strings.Builder
	fmt.Fprintf(&out, "\nRound trips of %s\n%s", *roundTrip, inherited())
	writeLine := func(cells []string) { fmt.Fprintf(&out, "| %s |\n", strings.Join(cells, " | ")) }

	for _, table := range tables {
		head := []string{table.title + ": " + strings.Join(table.variants, " / "), "limit"}
		for _, c := range table.contenders {
			head = append(head, c.heading())
		}
		out.WriteString("\n")
		writeLine(head)
		fmt.Fprintf(&out, "|%s\n", strings.Repeat("---|", len(head)))

		for _, line := range table.lines {
			writeLine(line.cells())
		}
	}
	fmt.Println(out.String()) //nolint:forbidigo // the table is the output
}

// cells emphasizes each figure of the first contender that is closer to a further round trip than to its limit.
func (l tripLine) cells() []string {
	var limits []string
	for _, limit := range l.limits {
		limits = append(limits, fmt.Sprint(limit))
	}
	cells := []string{l.name, strings.Join(limits, " / ")}

	for column, figures := range l.figures {
		var texts []string
		for variant, figure := range figures {
			limit := l.limits[variant%len(l.limits)]
			switch {
			case math.IsNaN(figure):
				texts = append(texts, "-")
			case column == 0 && figure > limit+0.5:
				texts = append(texts, fmt.Sprintf("**%.1f**", figure))
			default:
				texts = append(texts, fmt.Sprintf("%.1f", figure))
			}
		}

		if !slices.ContainsFunc(texts, func(text string) bool { return text != "-" }) {
			texts = texts[:1]
		}
		cells = append(cells, strings.Join(texts, " / "))
	}
	return cells
}

// heading names an earlier build by its version, if its source is known.
func (c contender) heading() string {
	if c.source == "" || c.name == "Skein" {
		return c.name
	}
	version, err := os.ReadFile(filepath.Join(c.source, "pkg/version/VERSION"))
	if err != nil { // the first releases have no such file
		return c.name
	}
	return strings.TrimSpace(string(version))
}
