//go:build e2e

package lint

import (
	"os/exec"
	"testing"

	"github.com/skein-mesh/skein/tests/process"
)

func TestLint(t *testing.T) {
	for _, part := range []string{"gofmt", "eslint", "types", "python", "elixir", "protos", "breaking", "generated", "golangci"} {
		t.Run(part, func(t *testing.T) {
			cmd := exec.CommandContext(t.Context(), ".ci/lint", part)
			cmd.Dir = process.Root()
			out, err := cmd.CombinedOutput()
			if err != nil {
				t.Errorf("%v\n%s", err, out)
				return
			}
			t.Logf("%s", out)
		})
	}
}
