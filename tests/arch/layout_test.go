package arch

import (
	"maps"
	"slices"
	"strings"
	"testing"
)

// layers has the other top-level folders that each one may import.
var layers = map[string][]string{
	".ci":      {"cmd", "services", "internal", "pkg", "proto"},
	"tests":    {"cmd", "client", "services", "internal", "pkg", "proto"},
	"examples": {"client", "proto"},
	"cmd":      {"client", "services", "internal", "pkg", "proto", "web", "deploy"},
	"client":   {"internal", "proto"},
	"services": {"internal", "pkg", "proto"},
	"internal": {"pkg", "proto", "web"},
	"pkg":      {},
	"proto":    {},
	"web":      {},
	"deploy":   {},
}

// top returns the top-level folder of a package.
func top(folder string) string {
	name, _, _ := strings.Cut(folder, "/")
	return name
}

// home returns the service or program to which a package belongs, or else its top-level folder.
func home(folder string) string {
	parts := strings.Split(folder, "/")
	if parts[0] == "services" || parts[0] == "cmd" {
		return parts[0] + "/" + parts[1]
	}
	return parts[0]
}

func isShared(folder string) bool { return top(folder) == "internal" || top(folder) == "pkg" }

// ownFolders returns the folders of the imported packages that belong to this module.
func ownFolders(imports ...[]string) (folders []string) {
	for _, imported := range slices.Concat(imports...) {
		if folder, ok := strings.CutPrefix(imported, module+"/"); ok {
			folders = append(folders, folder+"/")
		}
	}
	return folders
}

// The tests of a package may import any layer.
func TestImportsRunOneWay(t *testing.T) {
	for _, p := range list(t, "./...", generators) {
		from := top(p.path())
		allowed, known := layers[from]
		if !known {
			t.Errorf("%s is in no layer: see \"Where new code goes\" in CONTRIBUTING.md", p.path())
		}

		for _, imported := range ownFolders(p.Imports) {
			switch to := top(imported); {
			case to != from && !slices.Contains(allowed, to):
				t.Errorf("%s must not import %s: %s may import only %s", p.path(), imported, from, allowed)
			case from == "services" && to == from && home(imported) != home(p.path()):
				t.Errorf("%s must not import %s: services deploy independently", p.path(), imported)
			}
		}
	}
}

func TestLibrariesImportNothingInternal(t *testing.T) {
	for _, p := range list(t, "./pkg/...") {
		for _, imported := range ownFolders(p.Imports) {
			if strings.Contains("/"+imported, "/internal/") {
				t.Errorf("%s imports %s, so it is no library: move it to internal", p.path(), imported)
			}
		}
	}
}

func TestCodeOfOneServiceLivesInIt(t *testing.T) {
	packages := list(t, "./...")
	imports := map[string][]string{}
	for _, p := range packages {
		imports[p.path()] = ownFolders(p.Imports)
	}

	// A service or program also uses what its shared packages import.
	users := map[string]map[string]bool{}
	var use func(user, folder string)
	use = func(user, folder string) {
		for _, imported := range imports[folder] {
			if !isShared(imported) || users[imported][user] {
				continue
			}
			if users[imported] == nil {
				users[imported] = map[string]bool{}
			}
			users[imported][user] = true
			use(user, imported)
		}
	}
	for folder := range imports {
		if hasAnyPrefix(folder, []string{"services/", "cmd/", "client/"}) {
			use(strings.Replace(home(folder), "cmd/skein-", "services/", 1), folder) // a service includes its program
		}
	}

	for folder, set := range users {
		names := slices.Sorted(maps.Keys(set))
		if len(names) == 1 && top(names[0]) == "services" {
			t.Errorf("only %s uses %s: move it to %[1]s/internal", names[0], folder)
		}
	}
	if len(users) == 0 {
		t.Error("found no shared package")
	}
}

// documentedParts stay in their place, because users take a file from there.
var documentedParts = []string{
	"services/router/httpapi/", // openapi.json
}

func TestPartsAreInternalUnlessOthersImportThem(t *testing.T) {
	packages := list(t, "-tags=e2e,bench", "./...", generators)
	needed := slices.Clone(documentedParts)
	for _, p := range packages {
		for _, imported := range ownFolders(p.Imports, p.TestImports, p.XTestImports) {
			if home(imported) != home(p.path()) {
				needed = append(needed, imported)
			}
		}
	}

	for _, p := range packages {
		folder := p.path()
		isPart := hasAnyPrefix(folder, []string{"services/", "cmd/"}) && folder != home(folder)+"/"
		if isPart && !strings.Contains(folder, "/internal/") && !slices.Contains(needed, folder) {
			t.Errorf("nothing outside of %s imports %s: move it to %[1]s/internal", home(folder), folder)
		}
	}
}

// A rule that names a moved package would pass without checking anything.
func TestListsNameExistingPackages(t *testing.T) {
	var existing []string
	for _, p := range list(t, "./...", generators) {
		existing = append(existing, p.path())
	}

	// These lists name single packages.
	exact := slices.Concat(pure, documentedParts)
	for _, r := range replaced {
		if r.importer != "" {
			exact = append(exact, r.importer)
		}
	}
	for _, folder := range exact {
		if !slices.Contains(existing, folder) {
			t.Errorf("%s is no package: correct the list that names it", folder)
		}
	}

	// These name folders with all that is below them.
	trees := slices.Clone(helpers)
	for folder, allowed := range layers {
		trees = slices.Concat(trees, allowed, []string{folder})
	}
	for _, h := range heavy {
		trees = slices.Concat(trees, h.importers, ownFolders([]string{h.dependency}))
	}
	for _, without := range unlinked() {
		trees = append(trees, ownFolders(without)...)
	}
	for _, rule := range prohibitions {
		trees = slices.Concat(trees, rule.from, rule.to, rule.except)
	}
	for _, folder := range trees {
		if !slices.ContainsFunc(existing, func(p string) bool { return isBelow(p, folder) }) {
			t.Errorf("%s has no package: correct the list that names it", folder)
		}
	}
}

// isBelow reports whether the folder of a package is one of the parents, or below one.
func isBelow(folder string, parents ...string) bool {
	return slices.ContainsFunc(parents, func(parent string) bool {
		return strings.HasPrefix(folder, strings.TrimRight(parent, "/")+"/")
	})
}
