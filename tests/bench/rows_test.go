//go:build bench && linux

package bench

import (
	"flag"
	"regexp"
	"slices"
	"strings"
	"testing"
)

var rowPattern = flag.String("rows", ".*", "regular expression for the whole names of the rows")

// row is a part of the table.
type row struct {
	name string
	load comparison
}

// selectRows returns the rows that -rows names. It fails for an alternative that names none, which is probably a typo.
func selectRows(t *testing.T) ([]row, []tripRow) {
	t.Helper()
	rows := workloads()
	if *centrifugoProgram == "" {
		rows = append(rows, otherRows()...)
	}
	var names []string
	for _, r := range rows {
		names = append(names, r.name)
	}
	trips := tripRows()
	for _, r := range trips {
		names = append(names, r.name)
	}
	compile := func(pattern string) (*regexp.Regexp, error) { return regexp.Compile("^(" + pattern + ")$") }
	chosen, err := compile(*rowPattern)
	if err != nil {
		t.Fatalf("ROWS must be a regular expression: %v", err)
	}
	alternatives := []string{*rowPattern}
	if !strings.ContainsAny(*rowPattern, `([\`) {
		alternatives = strings.Split(*rowPattern, "|")
	}
	for _, pattern := range alternatives {
		if one, err := compile(pattern); err != nil || !slices.ContainsFunc(names, one.MatchString) {
			t.Fatalf("ROWS: this table has no row %q; choose from %s", pattern, strings.Join(names, ", "))
		}
	}
	rows = slices.DeleteFunc(rows, func(r row) bool { return !chosen.MatchString(r.name) })
	return rows, slices.DeleteFunc(trips, func(r tripRow) bool { return !chosen.MatchString(r.name) })
}
