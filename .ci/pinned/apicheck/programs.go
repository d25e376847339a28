package main

import (
	"fmt"
	"go/ast"
	"go/build"
	"go/parser"
	"go/token"
	"go/types"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/tools/go/packages"
)

// compilePrograms type-checks the external tests and the main packages of a release against now.
// They use the release as its users do. Some also use internal packages or hooks of other test files,
// so an error counts only if the release itself does not have it without these.
func compilePrograms(old, now *module) (files int, failures []string, err error) {
	list, err := packages.Load(&packages.Config{Dir: old.folder, Mode: packages.NeedFiles}, "./...")
	if err != nil {
		return 0, nil, fmt.Errorf("list %s: %w", old.folder, err)
	}
	positions := token.NewFileSet()
	for _, p := range list {
		program, err := parseProgram(positions, p.Dir)
		if err != nil {
			return 0, nil, err
		}
		files += len(program)
		known := typeErrors(positions, program, userOf{old, now})
		for _, e := range typeErrors(positions, program, userOf{now, old}) {
			if !slices.ContainsFunc(known, func(k types.Error) bool { return k.Pos == e.Pos }) {
				failures = append(failures, strings.TrimPrefix(e.Error(), old.folder+"/"))
			}
		}
	}
	return files, failures, nil
}

func parseProgram(positions *token.FileSet, folder string) ([]*ast.File, error) {
	p, err := build.ImportDir(folder, 0)
	if err != nil {
		return nil, err
	}
	names := p.XTestGoFiles
	if p.IsCommand() {
		names = p.GoFiles
	}
	program := make([]*ast.File, len(names))
	for i, name := range names {
		program[i], err = parser.ParseFile(positions, filepath.Join(folder, name), nil, parser.SkipObjectResolution)
		if err != nil {
			return nil, err
		}
	}
	return program, nil
}

func typeErrors(positions *token.FileSet, program []*ast.File, imports types.Importer) []types.Error {
	var found []types.Error
	config := types.Config{Importer: imports, Error: func(err error) {
		if e, ok := err.(types.Error); ok {
			found = append(found, e)
		}
	}}
	_, _ = config.Check("program", positions, program, nil) // found has all errors
	return found
}

// userOf imports what a user of one version can import. A library counts only if the other version
// has it too, because users require their libraries themselves.
type userOf struct{ version, other *module }

// Import implements [types.Importer].
func (u userOf) Import(path string) (*types.Package, error) {
	if isInternal(path) {
		return nil, fmt.Errorf("%s is internal", path)
	}
	if !strings.HasPrefix(path, u.version.path+"/") {
		if _, err := u.other.Import(path); err != nil {
			return nil, err
		}
	}
	return u.version.Import(path)
}
