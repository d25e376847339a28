package observability

import (
	"io/fs"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/skein-mesh/skein/tests/process"
)

// ownAttribute matches attribute.Int("skein.NAME", and likewise a constant or an argument of package telemetry.
var ownAttribute = regexp.MustCompile(`(?:attribute\.\w+(?:\(| += )|telemetry\.\w+\([\w.]+, )\s*"(skein\.[\w.]+)"`)

// documented reports whether docs/traces.md has a row for an attribute.
func documented(t *testing.T, attribute string) bool {
	t.Helper()
	page, err := fs.ReadFile(os.DirFS(process.Root()), "docs/traces.md")
	if err != nil {
		t.Fatal(err)
	}
	return regexp.MustCompile("(?m)^\\|[^|]*`" + regexp.QuoteMeta(attribute) + "`").Match(page)
}

func TestTheManualHasEveryAttributeOfSkein(t *testing.T) {
	sources, found := os.DirFS(process.Root()), map[string]string{}
	for _, folder := range []string{"client", "cmd", "internal", "pkg", "services"} {
		err := fs.WalkDir(sources, folder, func(path string, _ fs.DirEntry, err error) error {
			if err != nil || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
				return err
			}
			text, err := fs.ReadFile(sources, path)
			for _, match := range ownAttribute.FindAllSubmatch(text, -1) {
				found[string(match[1])] = path
			}
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	for _, known := range []string{"skein.topic", "skein.event", "skein.rows", "skein.outbox.row"} {
		if found[known] == "" {
			t.Errorf("the search has missed %s, and found %v", known, found)
		}
	}
	for attribute, path := range found {
		if !documented(t, attribute) {
			t.Errorf("docs/traces.md lacks the attribute %s of %s", attribute, path)
		}
	}
}
