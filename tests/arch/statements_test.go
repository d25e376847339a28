package arch

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"strings"
	"testing"
)

// The header of an if or a switch may compute what its condition tests. A reader overlooks any
// other statement there.
func TestAStatementHasItsOwnLine(t *testing.T) {
	for _, s := range sources(t) {
		if strings.HasSuffix(s.path, "_test.go") {
			continue
		}
		for _, hidden := range hiddenStatements(s.file) {
			t.Errorf("%s: the condition does not test the result of %q: move that statement to its own line", s.path, hidden)
		}
	}
}

func TestHiddenStatementsAreFound(t *testing.T) {
	for header, hidden := range map[string]bool{
		"if err := f(); err != nil {}":        false,
		"if c.n++; c.n > 3 {}":                false,
		"if v, ok := m[k]; ok {}":             false,
		"switch n := f(); { case n > 0: }":    false,
		"if c.join = j; c.extra != nil {}":    true,
		"if cancel(); err != nil {}":          true,
		"if r := rows[i]; ok {}":              true,
		"if a {} else if n++; b {}":           true,
		"switch d := s.deps; e := x.(type){}": true,
		"switch n = 1; { case a: f(n) }":      true,
	} {
		file, err := parser.ParseFile(token.NewFileSet(), "", "package p; func f() {"+header+"}", 0)
		if err != nil {
			t.Fatal(err)
		}
		if found := hiddenStatements(file); (len(found) > 0) != hidden {
			t.Errorf("%s: found %q", header, found)
		}
	}
}

// hiddenStatements returns the beginning of each statement in a header whose result is not tested.
func hiddenStatements(file *ast.File) (hidden []string) {
	for node := range ast.Preorder(file) {
		first, conditions := headerOf(node)
		var results []ast.Expr
		switch s := first.(type) {
		case *ast.AssignStmt:
			results = s.Lhs
		case *ast.IncDecStmt:
			results = []ast.Expr{s.X}
		case *ast.ExprStmt:
			hidden = append(hidden, types.ExprString(s.X))
		case *ast.SendStmt:
			hidden = append(hidden, types.ExprString(s.Chan))
		}
		if len(results) > 0 && !mentions(conditions, results) {
			hidden = append(hidden, types.ExprString(results[0]))
		}
	}
	return hidden
}

// headerOf returns the statement in the header of an if or a switch, and what is tested after it.
func headerOf(node ast.Node) (first ast.Stmt, conditions []ast.Node) {
	switch s := node.(type) {
	case *ast.IfStmt:
		return s.Init, []ast.Node{s.Cond}
	case *ast.TypeSwitchStmt:
		return s.Init, []ast.Node{s.Assign}
	case *ast.SwitchStmt:
		if s.Tag != nil {
			conditions = append(conditions, s.Tag)
		}
		for _, clause := range s.Body.List {
			for _, e := range clause.(*ast.CaseClause).List {
				conditions = append(conditions, e)
			}
		}
		return s.Init, conditions
	}
	return nil, nil
}

func mentions(conditions []ast.Node, results []ast.Expr) bool {
	for _, condition := range conditions {
		for node := range ast.Preorder(condition) {
			for _, result := range results {
				if e, ok := node.(ast.Expr); ok && types.ExprString(e) == types.ExprString(result) {
					return true
				}
			}
		}
	}
	return false
}

// A reader of a longer assignment must count to learn which value goes where.
func TestAStatementAssignsAtMostThreeValues(t *testing.T) {
	for _, s := range sources(t) {
		if strings.HasSuffix(s.path, "_test.go") {
			continue
		}
		for _, first := range longAssignments(s.file) {
			t.Errorf("%s: the statement that sets %s assigns more than three values: split it", s.path, first)
		}
	}
}

func TestLongAssignmentsAreFound(t *testing.T) {
	for statement, long := range map[string]bool{
		"a, b, c = 1, 2, 3":                   false,
		"a, b, c, err := f()":                 false,
		"a, b, c, d = 1, 2, 3, 4":             true,
		"var a, b, c, d = 1, 2, 3, 4":         true,
		"for a, b, c, d := 1, 2, 3, 4; ; { }": true,
	} {
		file, err := parser.ParseFile(token.NewFileSet(), "", "package p; func f() {"+statement+"}", 0)
		if err != nil {
			t.Fatal(err)
		}
		if found := longAssignments(file); (len(found) > 0) != long {
			t.Errorf("%s: found %q", statement, found)
		}
	}
}

// longAssignments returns the first target of each statement that lists more than three values.
func longAssignments(file *ast.File) (long []string) {
	for node := range ast.Preorder(file) {
		switch s := node.(type) {
		case *ast.AssignStmt:
			if len(s.Rhs) > 3 {
				long = append(long, types.ExprString(s.Lhs[0]))
			}
		case *ast.ValueSpec:
			if len(s.Values) > 3 {
				long = append(long, s.Names[0].Name)
			}
		}
	}
	return long
}
