//go:build e2e

package outbox

import (
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"github.com/skein-mesh/skein/tests/process"
)

// TestGoGuide follows docs/go.md. It needs npm ci in tests/phoenixjs.
func TestGoGuide(t *testing.T) {
	t.Parallel()
	script := process.Root() + "/tests/phoenixjs/manual/go-guide.mjs"
	out, err := exec.CommandContext(t.Context(), "node", "--test-reporter=spec", script).CombinedOutput()
	if err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
}

// Each block of Go begins with a comment that names its file.
func TestGoGuideQuotesTheExample(t *testing.T) {
	const whole = "(?s)(.*)"
	indentation := regexp.MustCompile(`(?m)^\t+`)
	page := indentation.ReplaceAllString(quote(t, "docs/go.md", whole), "")

	quotes := regexp.MustCompile("(?s)```go\n// (\\S+)\n(.*?)```").FindAllStringSubmatch(page, -1)
	if len(quotes) == 0 || len(quotes) != strings.Count(page, "```go\n") {
		t.Fatalf("only %d blocks name their file", len(quotes))
	}

	for _, quoted := range quotes {
		file := "examples/go-postgres/" + quoted[1]
		if !strings.Contains(indentation.ReplaceAllString(quote(t, file, whole), ""), quoted[2]) {
			t.Errorf("%s does not contain\n%s", file, quoted[2])
		}
	}
}
