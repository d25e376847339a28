package main

import (
	"go/types"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// writeNames lists the reachable names of a checkout, in one file for each of its top folders.
func writeNames(checkout, to string, promised []string) error {
	m, err := load(checkout, promised)
	if err != nil {
		return err
	}
	files := map[string][]byte{}
	for _, name := range m.reachableNames() {
		top := name[:strings.IndexAny(name, "/.")]
		files[top] = append(files[top], name+"\n"...)
	}
	for top, text := range files {
		if err := os.WriteFile(filepath.Join(to, top+".txt"), text, 0o644); err != nil {
			return err
		}
	}
	return nil
}

// reachableNames returns each name that a user of the promised packages can use. That includes the fields and methods
// of internal and unexported types, if a promised name leads to a value of such a type.
func (m *module) reachableNames() []string {
	w := walker{module: m, seen: map[*types.Named]bool{}}
	for _, p := range m.public {
		for _, name := range p.Scope().Names() {
			w.object(m.relative(p), p.Scope().Lookup(name))
		}
	}
	slices.Sort(w.names)
	return slices.Compact(w.names)
}

// walker follows types from public names.
type walker struct {
	module *module
	seen   map[*types.Named]bool
	names  []string
}

func (w *walker) object(owner string, o types.Object) {
	if o.Exported() {
		w.names = append(w.names, owner+"."+o.Name())
		w.follow(owner+"."+o.Name(), o.Type())
	}
}

// follow lists the members of an unnamed type as those of its owner.
func (w *walker) follow(owner string, t types.Type) {
	switch t := types.Unalias(t).(type) {
	case *types.Named:
		for argument := range t.TypeArgs().Types() {
			w.follow(owner, argument)
		}
		w.named(t.Origin())
	case *types.Struct:
		for field := range t.Fields() {
			w.object(owner, field)
			if field.Embedded() { // even an unexported one promotes its members
				w.follow(owner, field.Type())
			}
		}
	case *types.Interface:
		for method := range t.Methods() {
			w.object(owner, method)
		}
	case *types.Signature:
		for _, list := range []*types.Tuple{t.Params(), t.Results()} {
			for v := range list.Variables() {
				w.follow(owner, v.Type())
			}
		}
	case *types.Map:
		w.follow(owner, t.Key())
		w.follow(owner, t.Elem())
	case interface{ Elem() types.Type }: // a pointer, slice, array or channel
		w.follow(owner, t.Elem())
	}
}

func (w *walker) named(t *types.Named) {
	p := t.Obj().Pkg()
	if w.seen[t] || p == nil || !strings.HasPrefix(p.Path(), w.module.path+"/") {
		return
	}
	w.seen[t] = true
	name := w.module.relative(p) + "." + t.Obj().Name()
	w.names = append(w.names, name)
	for method := range t.Methods() {
		w.object(name, method)
	}
	w.follow(name, t.Underlying())
}

// newPackages returns the importable packages that a release lacks, unless they are promised. Generated ones follow the
// protos, and may be new. So may deploy, because Go embeds no file from above the folder of a package.
func (m *module) newPackages(release *module) (added []string) {
	for _, folder := range m.importable {
		expected := m.find(m.path+"/"+folder) != nil || strings.HasPrefix(folder, "proto/gen/") || folder == "deploy"
		if !expected && !slices.Contains(release.importable, folder) {
			added = append(added, folder)
		}
	}
	return added
}
