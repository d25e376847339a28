//go:build e2e

package deploy

import (
	"strings"
	"testing"

	"github.com/skein-mesh/skein/tests/process"
)

// Git for Windows converts line ends by default. bash cannot run such scripts, and Go would embed the changed files.
func TestACloneForWindowsHasTheSameLineEnds(t *testing.T) {
	t.Parallel()
	clone := t.TempDir()
	printed(t, "git", "clone", "--quiet", "--config", "core.autocrlf=true", process.Root(), clone)
	files := printed(t, "git", "-C", clone, "ls-files", "--eol")
	for line := range strings.Lines(files) {
		fields := strings.Fields(line)
		if committed, written := fields[0], fields[1]; committed[len("i/"):] != written[len("w/"):] {
			t.Fatalf("git has changed the line ends of a file: %s", line)
		}
	}
}
