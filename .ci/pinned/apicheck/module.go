package main

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"slices"
	"strings"

	"golang.org/x/tools/go/packages"
)

// module has the types of one version.
type module struct {
	path       string
	importable []string         // the folders of the packages that other modules can import
	public     []*types.Package // the promised packages
	internal   []*types.Package // the other packages of the module that these depend on
}

// load reads the promised packages that a version has, with their dependencies.
func load(folder string, promised []string) (*module, error) {
	m := &module{}
	err := m.list(folder)
	if err != nil {
		return nil, err
	}

	var patterns []string
	for _, name := range promised {
		if slices.Contains(m.importable, name) {
			patterns = append(patterns, m.path+"/"+name)
		}
	}
	if len(patterns) == 0 {
		return nil, fmt.Errorf("%s has none of the packages %q", folder, promised)
	}

	// With NeedDeps, the types come from the sources. Otherwise Go would compile the libraries of the release.
	mode := packages.NeedName | packages.NeedTypes | packages.NeedModule | packages.NeedImports | packages.NeedDeps
	roots, err := packages.Load(&packages.Config{Dir: folder, Mode: mode, ParseFile: parseDeclarations}, patterns...)
	if err != nil {
		return nil, fmt.Errorf("load %s: %w", folder, err)
	}

	for p := range packages.Postorder(roots) {
		switch {
		case p.Module == nil || !p.Module.Main:
		case firstError(p) != nil:
			return nil, fmt.Errorf("load %s: %w", folder, firstError(p))
		case slices.Contains(roots, p):
			m.public = append(m.public, p.Types)
		default:
			m.internal = append(m.internal, p.Types)
		}
	}
	slices.SortFunc(m.public, func(a, b *types.Package) int { return strings.Compare(a.Path(), b.Path()) })
	return m, nil
}

// list finds the path of the module, and its importable packages.
func (m *module) list(folder string) error {
	all, err := packages.Load(&packages.Config{Dir: folder, Mode: packages.NeedName | packages.NeedModule}, "./...")
	if err != nil {
		return fmt.Errorf("list %s: %w", folder, err)
	}

	for _, p := range all {
		if p.Module != nil && p.Name != "main" && !isInternal(p.PkgPath) {
			m.path = p.Module.Path
			m.importable = append(m.importable, strings.TrimPrefix(p.PkgPath, m.path+"/"))
		}
	}
	return nil
}

// parseDeclarations replaces the body of each function by an endless loop, which suits every signature.
func parseDeclarations(positions *token.FileSet, name string, text []byte) (*ast.File, error) {
	file, err := parser.ParseFile(positions, name, text, parser.SkipObjectResolution)
	if err != nil {
		return file, err
	}
	for _, declaration := range file.Decls {
		if function, ok := declaration.(*ast.FuncDecl); ok && function.Body != nil {
			function.Body.List = []ast.Stmt{&ast.ForStmt{For: function.Body.Lbrace, Body: &ast.BlockStmt{}}}
		}
	}
	return file, nil
}

// firstError ignores soft errors, because imports become unused without the bodies of functions.
func firstError(p *packages.Package) error {
	for _, e := range p.Errors {
		if e.Kind != packages.TypeError {
			return e
		}
	}
	for _, e := range p.TypeErrors {
		if !e.Soft {
			return e
		}
	}
	return nil
}

func isInternal(path string) bool { return slices.Contains(strings.Split(path, "/"), "internal") }

// find returns a promised package, or nil.
func (m *module) find(path string) *types.Package {
	for _, p := range m.public {
		if p.Path() == path {
			return p
		}
	}
	return nil
}

// relative returns the folder of a package.
func (m *module) relative(p *types.Package) string {
	return strings.TrimPrefix(p.Path(), m.path+"/")
}

// typeNames returns the types and aliases that a package declares.
func typeNames(p *types.Package) []*types.TypeName {
	var all []*types.TypeName
	for _, name := range p.Scope().Names() {
		if t, ok := p.Scope().Lookup(name).(*types.TypeName); ok {
			all = append(all, t)
		}
	}
	return all
}
