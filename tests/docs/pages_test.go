//go:build e2e

package docs

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/skein-mesh/skein/tests/process"
)

// block contains the commands between two fences of a page.
type block struct {
	page string // path in the repository
	line int
	text string
}

func (b block) String() string { return fmt.Sprintf("%s:%d", b.page, b.line) }

// ref identifies a block by its page and its first characters.
type ref struct{ page, begin string }

func (r ref) matches(b block) bool { return r.page == b.page && strings.HasPrefix(b.text, r.begin) }

// find returns the block that a ref identifies. There must be exactly one.
func find(t *testing.T, blocks []block, r ref) block {
	t.Helper()
	found := slices.DeleteFunc(slices.Clone(blocks), func(b block) bool { return !r.matches(b) })
	if len(found) != 1 {
		t.Fatalf("%s has %d blocks that begin with %q, want one", r.page, len(found), r.begin)
	}
	return found[0]
}

// read returns all blocks of shell commands.
func read(t *testing.T) []block {
	t.Helper()
	var blocks []block
	patterns := []string{
		"README.md", "CONTRIBUTING.md", "docs/*.md", "docs/reference/*.md", "examples/*/*.md", "deploy/*/README.md", "tests/bench/README.md",
	}
	for _, pattern := range patterns {
		pages, err := filepath.Glob(filepath.Join(process.Root(), pattern))
		if err != nil || len(pages) == 0 {
			t.Fatalf("no page matches %s (%v)", pattern, err)
		}
		for _, page := range pages {
			text, err := os.ReadFile(page)
			if err != nil {
				t.Fatal(err)
			}
			name, _ := filepath.Rel(process.Root(), page)
			blocks = append(blocks, fenced(name, string(text))...)
		}
	}
	return blocks
}

// fenced returns the blocks of a page that have the language sh or no language.
func fenced(page, text string) []block {
	var (
		blocks      []block
		open, shell bool
	)
	for i, line := range strings.Split(text, "\n") {
		language, fence := strings.CutPrefix(line, "```")
		switch {
		case fence:
			open = !open
			shell = open && (language == "" || language == "sh")
			if shell {
				blocks = append(blocks, block{page: page, line: i + 2})
			}
		case shell:
			blocks[len(blocks)-1].text += line + "\n"
		}
	}
	return blocks
}

func TestFencedFindsShellOnly(t *testing.T) {
	got := fenced("a.md", "x\n```sh\nls\n```\n```js\nlet a\n```\n```\nmake\nls\n```\n")
	want := []block{{"a.md", 3, "ls\n"}, {"a.md", 9, "make\nls\n"}}
	if !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

// contains reports whether a text contains all wanted strings.
func contains(text string, wanted ...string) bool {
	return !slices.ContainsFunc(wanted, func(want string) bool { return !strings.Contains(text, want) })
}
