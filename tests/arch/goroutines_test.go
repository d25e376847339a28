package arch

import (
	"go/ast"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// row matches a row of the goroutine table, and its file in the last column.
var row = regexp.MustCompile("^\\|.*\\| `([^`]+\\.go)` \\|$")

// TestGoroutineInventory compares docs/goroutines.md with the code. The table has one row
// for each go statement, so that the author of a goroutine has to state when it ends.
func TestGoroutineInventory(t *testing.T) {
	var inCode, inTable []string
	for _, s := range sources(t) {
		if s.test() || strings.HasPrefix(s.path, "tests/") {
			continue
		}
		for range started(s.file) {
			inCode = append(inCode, s.path)
			if slices.Contains(pure, filepath.ToSlash(filepath.Dir(s.path))+"/") {
				t.Errorf("%s starts a goroutine; packages that make decisions must not do this", s.path)
			}
		}
	}
	text, err := os.ReadFile(filepath.Join(root, "docs/goroutines.md"))
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(text)) {
		if match := row.FindStringSubmatch(strings.TrimSpace(line)); match != nil {
			inTable = append(inTable, match[1])
		}
	}
	for file, n := range count(inCode) {
		if listed := count(inTable)[file]; listed != n {
			t.Errorf("%s starts goroutines in %d places, but docs/goroutines.md lists %d", file, n, listed)
		}
	}
	for file := range count(inTable) {
		if !slices.Contains(inCode, file) {
			t.Errorf("docs/goroutines.md lists a goroutine of %s, but this file starts none", file)
		}
	}
}

// started returns the statements that start a goroutine: go statements, and calls of a
// method Go with one argument, such as those of sync.WaitGroup and errgroup.Group.
func started(file *ast.File) []ast.Node {
	var found []ast.Node
	ast.Inspect(file, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.GoStmt:
			found = append(found, n)
		case *ast.CallExpr:
			if f, ok := n.Fun.(*ast.SelectorExpr); ok && f.Sel.Name == "Go" && len(n.Args) == 1 {
				found = append(found, n)
			}
		}
		return true
	})
	return found
}

func count(values []string) map[string]int {
	counts := map[string]int{}
	for _, v := range values {
		counts[v]++
	}
	return counts
}
