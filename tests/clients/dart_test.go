//go:build e2e

package clients

import (
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/skein-mesh/skein/tests/process"
)

// The subtests run one after the other, so that they do not starve each other on a small machine.
func TestDart(t *testing.T) {
	t.Parallel()
	built := t.TempDir()
	out, err := exec.CommandContext(t.Context(), filepath.Join(process.Root(), ".ci", "dart"), built).CombinedOutput()
	if err != nil {
		t.Fatalf(".ci/dart: %v\n%s", err, out)
	}
	t.Run("native", func(t *testing.T) { conforms(t, "'"+built+"/driver'") })
	t.Run("web", func(t *testing.T) { conforms(t, "node drivers/dart-web.mjs '"+built+"/driver.js'") })
	t.Run("guide", func(t *testing.T) { node(t, "mobile.test.mjs", built) })
}
