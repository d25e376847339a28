// Package arch checks the rules of the code base: the imports of packages and binaries,
// a comment for every package, and the links of the documentation.
package arch

import (
	"encoding/json"
	"errors"
	"go/ast"
	"go/parser"
	"go/token"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

const (
	module = "github.com/skein-mesh/skein"
	root   = "../.."

	generators = "./.ci/generate/..." // which ./... omits
)

// goPackage contains the fields of `go list -json` that these tests need.
type goPackage struct {
	ImportPath   string
	Dir          string
	Name         string
	Doc          string
	Imports      []string
	TestImports  []string
	XTestImports []string
}

// path returns the folder of the package below the root, with a trailing slash.
func (p goPackage) path() string {
	return strings.TrimPrefix(strings.TrimPrefix(p.ImportPath, module), "/") + "/"
}

// list returns the packages that match the patterns.
func list(t *testing.T, patterns ...string) []goPackage {
	t.Helper()
	const fields = "-json=ImportPath,Dir,Name,Doc,Imports,TestImports,XTestImports" // others make Go hash all sources
	cmd := exec.CommandContext(t.Context(), "go", append([]string{"list", fields, "-tags=e2e"}, patterns...)...)
	cmd.Dir, cmd.Stderr = root, os.Stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatal(err)
	}
	var packages []goPackage
	for decoder := json.NewDecoder(strings.NewReader(string(out))); ; {
		var p goPackage
		switch err := decoder.Decode(&p); {
		case errors.Is(err, io.EOF):
			return packages
		case err != nil:
			t.Fatal(err)
		}
		packages = append(packages, p)
	}
}

// source is one Go file that is not generated.
type source struct {
	path string // below the root, with slashes
	file *ast.File
}

// files returns the paths of all files with an extension, below the root and with
// slashes.
func files(t *testing.T, extension string) []string {
	t.Helper()
	var found []string
	err := filepath.WalkDir(root, func(path string, entry os.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case entry.IsDir() && skipped(entry.Name()) && path != root:
			return filepath.SkipDir
		case filepath.Ext(path) != extension:
			return nil
		}
		below, err := filepath.Rel(root, path)
		found = append(found, filepath.ToSlash(below))
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	if len(found) == 0 {
		t.Fatalf("found no files with the extension %s", extension)
	}
	return found
}

// sources parses every Go file below the root that is not generated.
func sources(t *testing.T) []source {
	t.Helper()
	var found []source
	for _, path := range files(t, ".go") {
		text, err := os.ReadFile(filepath.Join(root, path))
		if err != nil {
			t.Fatal(err)
		}
		file, err := parser.ParseFile(token.NewFileSet(), path, text, parser.ParseComments|parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		if !ast.IsGenerated(file) {
			found = append(found, source{path, file})
		}
	}
	return found
}

func skipped(folder string) bool {
	hidden := strings.HasPrefix(folder, ".") && folder != ".ci"
	return hidden || folder == "node_modules" || folder == "testdata" || folder == "pinned"
}
