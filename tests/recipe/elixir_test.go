//go:build e2e

package recipe

import (
	"os/exec"
	"testing"

	"github.com/skein-mesh/skein/tests/process"
)

func TestQueueAndSignatures(t *testing.T) {
	t.Parallel()
	cmd := exec.CommandContext(t.Context(), ".ci/tool", "elixir", "tests/recipe/testdata/skein_test.exs")
	cmd.Dir = process.Root()
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Error(err)
	}
	t.Logf("%s", out)
}
