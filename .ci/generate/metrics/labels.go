package main

import (
	"go/ast"
	"path"
	"slices"
)

// labelUses has the labels with which the sources report values, by the file and the name of the
// variable or field that holds the instrument.
type labelUses map[use][]string

type use struct{ file, variable string }

// add records the labels of a call if it reports a value.
func (u labelUses) add(file string, call *ast.CallExpr, values assigned) {
	var instrument ast.Expr
	var labels []string

	name, args := method(call), call.Args
	observedBySet := name == "Int" || name == "Bool" // of package metrics
	observed := name == "ObserveInt64" || name == "ObserveFloat64"
	recorded := name == "Add" || name == "Record"
	switch {
	case observedBySet && len(args) >= 3:
		instrument, labels = args[1], values.pairs(args[3:], call.Ellipsis.IsValid())
	case observed && len(args) >= 2:
		instrument, labels = args[0], values.attributes(args[2:], maxDepth)
	case recorded && len(args) >= 2:
		if selector, ok := call.Fun.(*ast.SelectorExpr); ok {
			instrument, labels = selector.X, values.attributes(args[2:], maxDepth)
		}
	}

	if key := (use{file, lastName(instrument)}); key.variable != "" {
		u[key] = append(u[key], labels...)
	}
}

// of returns the labels of a metric. If its own file reports no value, its package does.
func (u labelUses) of(m metric) []string {
	labels, found := u[use{m.file, m.variable}]
	for key, more := range u {
		samePackage := path.Dir(key.file) == path.Dir(m.file)
		if !found && key.variable == m.variable && samePackage {
			labels = append(labels, more...)
		}
	}
	return slices.Compact(slices.Sorted(slices.Values(labels)))
}

// assigned has the values that a file assigns to each name of a variable or field.
type assigned map[string][]ast.Expr

func assignments(file *ast.File) assigned {
	values := assigned{}
	ast.Inspect(file, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.AssignStmt:
			for i, value := range n.Rhs {
				values[lastName(n.Lhs[i])] = append(values[lastName(n.Lhs[i])], value)
			}
		case *ast.ValueSpec:
			for i, value := range n.Values {
				values[n.Names[i].Name] = append(values[n.Names[i].Name], value)
			}
		case *ast.KeyValueExpr:
			values[lastName(n.Key)] = append(values[lastName(n.Key)], n.Value)
		}
		return true
	})
	return values
}

// target returns the name that receives the result of a call, or "".
func (a assigned) target(call ast.Expr) string {
	for name, values := range a {
		if slices.Contains(values, call) {
			return name
		}
	}
	return ""
}

// pairs returns the names in a list of names and values. If the list is spread, its only element is
// a slice.
func (a assigned) pairs(list []ast.Expr, spread bool) (names []string) {
	if !spread {
		for i := 0; i < len(list); i += 2 {
			names = append(names, literal(list[i]))
		}
		return names
	}

	if call, ok := list[0].(*ast.CallExpr); ok && lastName(call.Fun) == "append" {
		return append(a.pairs(call.Args[:1], true), a.pairs(call.Args[1:], false)...)
	}

	for _, value := range a[lastName(list[0])] {
		if slice, ok := value.(*ast.CompositeLit); ok {
			names = append(names, a.pairs(slice.Elts, false)...)
		}
	}
	return names
}

// maxDepth is the number of assignments that are followed from a call to its attributes.
const maxDepth = 2

// attributes returns the keys of all calls of attribute.String in some options, or in the values of
// their variables.
func (a assigned) attributes(options []ast.Expr, depth int) (keys []string) {
	for _, option := range options {
		ast.Inspect(option, func(n ast.Node) bool {
			if call, ok := n.(*ast.CallExpr); ok && method(call) == "String" && len(call.Args) == 2 {
				keys = append(keys, literal(call.Args[0]))
				return false
			}
			if e, ok := n.(ast.Expr); ok && lastName(e) != "" && depth > 0 {
				keys = append(keys, a.attributes(a[lastName(e)], depth-1)...)
				return false
			}
			return true
		})
	}
	return keys
}

// lastName returns b for the expressions b and a.b, and "" for all others.
func lastName(e ast.Expr) string {
	switch e := e.(type) {
	case *ast.Ident:
		return e.Name
	case *ast.SelectorExpr:
		return e.Sel.Name
	}
	return ""
}
