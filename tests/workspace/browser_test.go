//go:build e2e

package workspace

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/skein-mesh/skein/tests/process"
)

func TestWorkspaceInChromium(t *testing.T) {
	cmd := exec.CommandContext(t.Context(), "node", "--test", "--test-reporter=spec", "manual/workspace.mjs")
	cmd.Dir = filepath.Join(process.Root(), "tests", "phoenixjs")
	cmd.Env = append(os.Environ(), "SKEIN_BIN="+filepath.Dir(process.Built(t, "skein")))
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Errorf("node: %v", err)
	}
	t.Logf("%s", out)
}
