//go:build e2e

package ports

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/skein-mesh/skein/tests/process"
)

// notRoutes are the calls of Handle that add no route of their own.
var notRoutes = []string{
	`"/"`,                           // leads to a further handler, or to the files of the demo
	`path`,                          // leads from skein dev to its dashboard
	`pattern(m.Path) + kind.suffix`, // only checks the path of a mount
}

// An HTTP server does not list its routes, so this test finds them in the source.
func TestEachRouteInTheSourceHasARow(t *testing.T) {
	rows := map[string]bool{}
	for _, port := range routes() {
		for _, r := range port {
			for _, pattern := range r.patterns {
				rows[pattern] = true
			}
		}
	}

	found := registeredPatterns(t)
	for pattern, file := range found {
		if !rows[pattern] && !slices.Contains(notRoutes, pattern) {
			t.Errorf("%s adds the route %s, which has no row in routes", file, pattern)
		}
	}
	for _, pattern := range slices.Concat(slices.Collect(maps.Keys(rows)), notRoutes) {
		if found[pattern] == "" {
			t.Errorf("%s has a row, but no program adds this route", pattern)
		}
	}
}

// registeredPatterns returns the first argument of each call of Handle or HandleFunc in the programs, with its file.
func registeredPatterns(t *testing.T) map[string]string {
	t.Helper()
	found := map[string]string{}
	for _, folder := range []string{"cmd", "internal", "pkg", "services", "web"} {
		must(t, fs.WalkDir(os.DirFS(process.Root()), folder, func(path string, entry fs.DirEntry, err error) error {
			switch {
			case err != nil:
				return err
			case entry.Name() == "node_modules":
				return fs.SkipDir
			case strings.HasSuffix(path, ".go") && !strings.HasSuffix(path, "_test.go"):
				for _, pattern := range patternsIn(t, filepath.Join(process.Root(), path)) {
					found[pattern] = path
				}
			}
			return nil
		}))
	}
	return found
}

func patternsIn(t *testing.T, path string) (patterns []string) {
	t.Helper()
	file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
	must(t, err)
	if !slices.ContainsFunc(file.Imports, func(i *ast.ImportSpec) bool { return i.Path.Value == `"net/http"` }) {
		return nil
	}

	for node := range ast.Preorder(file) {
		call, isCall := node.(*ast.CallExpr)
		if !isCall || len(call.Args) != 2 {
			continue
		}
		function := types.ExprString(call.Fun)
		if strings.HasSuffix(function, ".Handle") || strings.HasSuffix(function, ".HandleFunc") {
			patterns = append(patterns, types.ExprString(call.Args[0]))
		}
	}
	return patterns
}
