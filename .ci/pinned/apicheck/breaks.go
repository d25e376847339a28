package main

import (
	"go/types"
	"slices"

	"golang.org/x/exp/apidiff"
)

// breaks returns the incompatible changes from old to now.
func breaks(old, now *module) []string {
	var found []string
	for _, before := range old.public {
		after := now.find(before.Path())
		if after == nil {
			found = append(found, old.relative(before)+": removed")
			continue
		}
		restoreOld, restoreNow := old.seenFrom(before, old), now.seenFrom(after, old)
		for _, change := range apidiff.Changes(before, after).Changes {
			if !change.Compatible {
				found = append(found, old.relative(before)+": "+change.Message)
			}
		}
		restoreOld()
		restoreNow()
	}
	return found
}

// seenFrom renames the internal types of m to what the users of one package see, until restore is
// called. apidiff compares the fields and methods only of types in the package itself, and all
// other types by their names. So a type with a released alias gets the package and name of that
// alias. Any other internal type becomes an unexported type of from, whose name may change.
// A public type is renamed only if the release knows it by nothing but an alias in another package.
func (m *module) seenFrom(from *types.Package, release *module) (restore func()) {
	aliases := map[*types.TypeName]*types.TypeName{}
	for _, p := range slices.Concat(m.public, []*types.Package{from}) { // the last alias wins
		for _, alias := range typeNames(p) {
			target, ok := types.Unalias(alias.Type()).(*types.Named)
			if ok && alias.IsAlias() && release.exports(alias) {
				aliases[target.Obj()] = alias
			}
		}
	}
	saved := map[*types.TypeName]types.TypeName{}
	for _, p := range slices.Concat(m.internal, m.public) {
		for _, t := range typeNames(p) {
			moved := aliases[t] != nil && aliases[t].Pkg() != p && !release.exports(t)
			if t.IsAlias() || slices.Contains(m.public, p) && !moved {
				continue
			}
			home, name := from, "internal"+t.Name()
			if alias := aliases[t]; alias != nil {
				home, name = alias.Pkg(), alias.Name()
			}
			saved[t] = *t
			*t = *types.NewTypeName(t.Pos(), home, name, t.Type())
		}
	}
	return func() {
		for t, original := range saved {
			*t = original
		}
	}
}

// exports reports whether m has the name of an object from any version.
func (m *module) exports(o types.Object) bool {
	p := m.find(o.Pkg().Path())
	return o.Exported() && p != nil && p.Scope().Lookup(o.Name()) != nil
}
