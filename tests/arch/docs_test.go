package arch

import (
	"cmp"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
)

func TestEveryPackageHasOneComment(t *testing.T) {
	files := map[string][]string{} // files with a package comment, by folder and package name
	for _, s := range sources(t) {
		key := path.Dir(s.path) + " " + strings.TrimSuffix(s.file.Name.Name, "_test")
		if files[key] == nil {
			files[key] = []string{}
		}
		if s.file.Doc != nil && strings.TrimSpace(s.file.Doc.Text()) != "" {
			files[key] = append(files[key], s.path)
		}
	}
	for key, documented := range files {
		if len(documented) != 1 {
			t.Errorf("package %q must have one package comment, has %d: %v", key, len(documented), documented)
		}
	}
}

// link matches links and pictures in Markdown.
var link = regexp.MustCompile(`\]\(([^)#]*)#?([^)]*)\)`)

// pageText returns a page without its blocks of code. A folder shows its README.
func pageText(t *testing.T, page string) string {
	t.Helper()
	if path.Ext(page) == "" {
		page += "/README.md"
	}
	text, err := os.ReadFile(filepath.Join(root, page))
	if err != nil {
		t.Fatal(err)
	}
	return regexp.MustCompile("(?s)```.*?```").ReplaceAllString(string(text), "")
}

// anchors returns the names that GitHub gives to the headings of a text, and the names that
// a page keeps for headings that have moved.
func anchors(text string) []string {
	var names []string
	punctuation := regexp.MustCompile(`[^\w -]`)
	for _, heading := range regexp.MustCompile(`(?m)^#+ (.+)$`).FindAllStringSubmatch(strings.ToLower(text), -1) {
		first := strings.ReplaceAll(punctuation.ReplaceAllString(heading[1], ""), " ", "-")
		name := first
		for repetition := 1; slices.Contains(names, name); repetition++ {
			name = first + "-" + strconv.Itoa(repetition)
		}
		names = append(names, name)
	}
	for _, kept := range regexp.MustCompile(`<a id="([^"]+)">`).FindAllStringSubmatch(text, -1) {
		names = append(names, kept[1])
	}
	return names
}

func TestLinkedFilesExist(t *testing.T) {
	for _, page := range files(t, ".md") {
		for _, match := range link.FindAllStringSubmatch(pageText(t, page), -1) {
			if strings.Contains(match[1], ":") {
				continue
			}
			target, anchor := page, match[2]
			if match[1] != "" {
				target = path.Join(path.Dir(page), match[1])
			}
			if _, err := os.Stat(filepath.Join(root, target)); err != nil {
				t.Errorf("%s links to %s, which does not exist", page, target)
			} else if anchor != "" && !slices.Contains(anchors(pageText(t, target)), anchor) {
				t.Errorf("%s links to #%s, which is no heading of %s", page, anchor, target)
			}
		}
	}
}

// The site's sidebar has the links that begin a row or a list item of docs/README.md. The decisions have their own
// index.
func TestEveryPageIsInASection(t *testing.T) {
	var listed []string
	entry := regexp.MustCompile(`(?m)^(?:[-*|]|\d+\.) +\[[^\]]+\]\(([^)#]+)\)`)
	for _, match := range entry.FindAllStringSubmatch(pageText(t, "docs"), -1) {
		listed = append(listed, strings.TrimSuffix(path.Join("docs", match[1]), "/README.md"))
	}
	for _, match := range link.FindAllStringSubmatch(pageText(t, "docs/decisions"), -1) {
		if !strings.Contains(match[1], "/") {
			listed = append(listed, path.Join("docs/decisions", match[1]))
		}
	}

	onSite := regexp.MustCompile(`^docs/|^clients/\w+/README\.md$`)
	for _, page := range files(t, ".md") {
		if !onSite.MatchString(page) || page == "docs/README.md" {
			continue
		}
		if !slices.Contains(listed, strings.TrimSuffix(page, "/README.md")) {
			t.Errorf("%s is in no section: add its entry to the index, as site/README.md describes", page)
		}
	}
}

// The last release prints these links, or has them in its alerts and its files for deployment. The READMEs of its
// packages need no entry, because their links lead to the commit of the release.
func TestReleasedLinksWork(t *testing.T) {
	list, err := os.ReadFile("testdata/released-links.txt")
	if err != nil {
		t.Fatal(err)
	}

	redirects := map[string]string{}
	for _, line := range regexp.MustCompile(`(?m)^(\w\S+) (\S+)$`).FindAllStringSubmatch(fileText(t, "site/redirects.txt"), -1) {
		redirects[line[1]] = line[2]
	}

	for printed := range strings.FieldsSeq(string(list)) {
		if target := cmp.Or(redirects[printed], printed); !inManual(t, target) {
			t.Errorf("docs/%s is gone: give %s its new address in site/redirects.txt", target, printed)
		}
	}

	for from := range redirects {
		page, _, _ := strings.Cut(from, "#")
		if inManual(t, from) {
			t.Errorf("docs/%s exists: remove it from site/redirects.txt", from)
		}
		if !inManual(t, page) && redirects[page] == "" {
			t.Errorf("docs/%s is gone: give the whole page a new address in site/redirects.txt", page)
		}
	}
}

// inManual reports whether an address below docs leads to a page, and to one of its headings if it names one.
func inManual(t *testing.T, address string) bool {
	t.Helper()
	page, anchor, _ := strings.Cut(address, "#")
	if _, err := os.Stat(filepath.Join(root, "docs", page)); err != nil {
		return false
	}
	return anchor == "" || slices.Contains(anchors(pageText(t, "docs/"+page)), anchor)
}

func TestMapHasEverySharedPackage(t *testing.T) {
	_, section, _ := strings.Cut(pageText(t, "ARCHITECTURE.md"), "## Shared packages")
	for _, p := range list(t, "./pkg/...", "./internal/...") {
		if folder := strings.Join(strings.Split(p.path(), "/")[:2], "/"); !strings.Contains(section, "]("+folder+")") {
			t.Errorf("add %s to the shared packages in ARCHITECTURE.md", folder)
		}
	}
}
