package main

import (
	"go/types"
	"reflect"
	"slices"
	"strings"
)

// frozenName is an exported name of a public package outside the API, or a method or field of such a name.
type frozenName struct {
	owner   string // the folder of the package, and the type of a method or field
	object  types.Object
	aliased bool // a member of a type behind an alias, which belongs to its internal package
}

func (n frozenName) String() string { return n.owner + "." + n.object.Name() }

// isDependency reports whether n is a field that points to a struct of an internal package. Other
// modules cannot name that type, so the field stays nil in their programs.
func (n frozenName) isDependency() bool {
	field, ok := n.object.(*types.Var)
	pointer, points := n.object.Type().(*types.Pointer)
	if !ok || !field.IsField() || field.Embedded() || !points {
		return false
	}
	target, named := pointer.Elem().(*types.Named)
	_, isStruct := pointer.Elem().Underlying().(*types.Struct)
	return named && isStruct && isInternal(target.Obj().Pkg().Path())
}

// forbidden returns the names that no release has, except for one dependency of each struct.
func forbidden(names []frozenName, released map[string]bool) (added []string) {
	grown := map[string]bool{}
	for _, n := range names {
		switch {
		case n.aliased || released[n.String()]:
		case n.isDependency() && !grown[n.owner]:
			grown[n.owner] = true
		default:
			added = append(added, n.String())
		}
	}
	return added
}

// frozenNames leaves out options, because users know each one as a flag or a YAML key, wherever its field is.
func (m *module) frozenNames(api []string) []frozenName {
	var names []frozenName
	for _, p := range m.public {
		folder := m.relative(p)
		if slices.ContainsFunc(api, func(open string) bool { return strings.HasPrefix(folder+"/", open+"/") }) {
			continue
		}
		for _, name := range p.Scope().Names() {
			o := p.Scope().Lookup(name)
			if !o.Exported() {
				continue
			}
			names = append(names, frozenName{owner: folder, object: o})
			if t, ok := o.(*types.TypeName); ok {
				for _, member := range members(types.Unalias(t.Type())) {
					names = append(names, frozenName{folder + "." + name, member, t.IsAlias()})
				}
			}
		}
	}
	return names
}

// members returns the exported methods and fields that a type declares, or gets from an unexported one.
func members(t types.Type, embedding ...types.Type) []types.Object {
	if slices.Contains(embedding, t) { // A type can embed a pointer to itself.
		return nil
	}
	var all []types.Object
	if named, ok := t.(*types.Named); ok {
		for method := range named.Methods() {
			all = append(all, method)
		}
	}
	switch inner := t.Underlying().(type) {
	case *types.Interface:
		for method := range inner.Methods() {
			all = append(all, method)
		}
	case *types.Struct:
		for i := range inner.NumFields() {
			if !isOption(inner, i) {
				all = append(all, inner.Field(i))
			}
			if hidden := hiddenType(inner.Field(i)); hidden != nil {
				all = append(all, members(hidden, append(embedding, t)...)...)
			}
		}
	}
	return slices.DeleteFunc(all, func(o types.Object) bool { return !o.Exported() })
}

// hiddenType returns the type of an embedded field if it has no exported name, and nil otherwise.
func hiddenType(field *types.Var) types.Type {
	if !field.Embedded() || field.Exported() {
		return nil
	}
	if pointer, ok := field.Type().(*types.Pointer); ok {
		return pointer.Elem()
	}
	return field.Type()
}

// isOption reports whether a field is an option of pkg/conf, or embeds a struct that begins with one.
func isOption(s *types.Struct, i int) bool {
	if embedded, ok := s.Field(i).Type().Underlying().(*types.Struct); ok && s.Field(i).Embedded() {
		return embedded.NumFields() > 0 && isOption(embedded, 0)
	}
	return reflect.StructTag(s.Tag(i)).Get("conf") != ""
}
