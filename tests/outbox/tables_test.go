//go:build e2e

package outbox

import (
	"os/exec"
	"testing"

	"github.com/skein-mesh/skein/tests/process"
)

// TestLiveTables runs the blocks of docs/live-tables.md. It needs npm ci in tests/phoenixjs.
func TestLiveTables(t *testing.T) {
	t.Parallel()
	script := process.Root() + "/tests/phoenixjs/live-tables.mjs"
	out, err := exec.CommandContext(t.Context(), "node", "--test-reporter=spec", script).CombinedOutput()
	if err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
}
