package main

import (
	"go/types"
	"reflect"
	"slices"
	"strings"
)

// frozenNames returns the exported names of the public packages outside the API, with their methods and
// fields. The members of a type behind an alias belong to its internal package. Options are left out,
// because users know each one as a flag or a YAML key, wherever its field is.
func (m *module) frozenNames(api []string) []string {
	var names []string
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
			names = append(names, folder+"."+name)
			if t, ok := o.(*types.TypeName); ok && !t.IsAlias() {
				for _, member := range members(t.Type()) {
					names = append(names, folder+"."+name+"."+member)
				}
			}
		}
	}
	return names
}

// members returns the exported methods and fields that a type declares, or gets from an unexported one.
func members(t types.Type, embedding ...types.Type) []string {
	if slices.Contains(embedding, t) { // A type can embed a pointer to itself.
		return nil
	}
	var all []types.Object
	var names []string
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
				names = append(names, members(hidden, append(embedding, t)...)...)
			}
		}
	}
	for _, o := range all {
		if o.Exported() {
			names = append(names, o.Name())
		}
	}
	return names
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
