//go:build e2e

package outbox

import (
	"os/exec"
	"testing"

	"github.com/skein-mesh/skein/tests/process"
)

// TestLiveTables runs the pages about live tables, and the trigger that users wrote for 0.10.0. It needs npm ci in
// tests/phoenixjs.
func TestLiveTables(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"live-tables.mjs", "django-and-rails.mjs", "rows-trigger.mjs"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			script := process.Root() + "/tests/phoenixjs/manual/" + name
			out, err := exec.CommandContext(t.Context(), "node", "--test-reporter=spec", script).CombinedOutput()
			if err != nil {
				t.Fatalf("%v\n%s", err, out)
			}
		})
	}
}
