//go:build e2e

package outbox

import (
	"os/exec"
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
