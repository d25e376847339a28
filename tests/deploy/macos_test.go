//go:build e2e

package deploy

import (
	"bytes"
	"encoding/json"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/skein-mesh/skein/tests/process"
)

// listed is a package in the output of go list.
type listed struct {
	ImportPath, Dir string
	GoFiles         []string
	ImportMap       map[string]string
	Standard        bool
}

type importerFunc func(path string) (*types.Package, error)

func (f importerFunc) Import(path string) (*types.Package, error) { return f(path) }

// The test reads the sources, because go build and go vet would compile each dependency for each architecture.
func TestTheCodeForMacOSHasNoTypeErrors(t *testing.T) {
	t.Parallel()
	for _, architecture := range []string{"amd64", "arm64"} {
		list := exec.CommandContext(t.Context(), "go", "list", "-deps", "-json=ImportPath,Dir,GoFiles,ImportMap,Standard",
			"./cmd/...", "./client/...", "./examples/...")
		list.Dir, list.Stderr = process.Root(), os.Stderr
		list.Env = append(os.Environ(), "GOOS=darwin", "GOARCH="+architecture, "CGO_ENABLED=0")
		out, err := list.Output()
		if err != nil {
			t.Fatalf("go list for darwin/%s: %v", architecture, err)
		}
		positions, checked := token.NewFileSet(), map[string]*types.Package{"unsafe": types.Unsafe}
		for packages := json.NewDecoder(bytes.NewReader(out)); packages.More(); { // each follows its imports
			var p listed
			if err := packages.Decode(&p); err != nil {
				t.Fatal(err)
			}
			if checked[p.ImportPath] != nil {
				continue
			}
			checked[p.ImportPath], err = checkTypes(positions, p, architecture, checked)
			if err != nil {
				t.Fatalf("darwin/%s: %v", architecture, err)
			}
		}
		if checked["github.com/skein-mesh/skein/cmd/skein"] == nil {
			t.Errorf("darwin/%s lacks the program skein", architecture)
		}
	}
}

func checkTypes(
	positions *token.FileSet, p listed, architecture string, checked map[string]*types.Package,
) (*types.Package, error) {
	var files []*ast.File
	for _, name := range p.GoFiles {
		file, err := parser.ParseFile(positions, filepath.Join(p.Dir, name), nil, parser.SkipObjectResolution)
		if err != nil {
			return nil, err
		}
		files = append(files, file)
	}
	config := types.Config{
		IgnoreFuncBodies: p.Standard,
		Sizes:            types.SizesFor("gc", architecture),
		Importer: importerFunc(func(path string) (*types.Package, error) {
			if vendored, ok := p.ImportMap[path]; ok {
				path = vendored
			}
			return checked[path], nil
		}),
	}
	return config.Check(p.ImportPath, positions, files, nil)
}
