//go:build e2e

package compat

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/skein-mesh/skein/tests/process"
)

// TestJavaScriptClientsAndServersMix runs the conformance suite with one side released, and the
// other one of today.
func TestJavaScriptClientsAndServersMix(t *testing.T) {
	t.Parallel()
	const groups = "^(receiving|sending|tokens|store|users):"
	released := lastRelease(t)
	old := releasedDriver(released)
	clientSuite(t, released, "run.mjs", "--only", groups+"|^expected: (on an older|a stored|users share)", driver)
	clientSuite(t, current(t), "run.mjs", "--only", groups, old)
}

// TestStoresOfJavaScriptClientsOpenWhole lets today's client take over the store of a released one, and share it.
func TestStoresOfJavaScriptClientsOpenWhole(t *testing.T) {
	t.Parallel()
	released := lastRelease(t)
	clientSuite(t, current(t), "upgrade.mjs", releasedDriver(released), driver)
	clientSuite(t, current(t), "old-tab.mjs", filepath.Dir(released)+"/clients/js/index.js")
}

func TestMovesCostNoMoreThanInTheRelease(t *testing.T) {
	t.Parallel()
	released := lastRelease(t)
	clientSuite(t, current(t), "move-costs.mjs", filepath.Dir(released)+"/clients/js/index.js")
}

// driver is the command with which the conformance suite runs today's JavaScript client.
const driver = "node drivers/js.mjs"

// releasedDriver returns the [driver] for the client of a release, with the newest phoenix.js that it works with.
func releasedDriver(released string) string {
	return "SKEIN_PHOENIX=phoenix-1.8.17 " + driver + " '" + filepath.Dir(released) + "/clients/js/index.js'"
}

// clientSuite runs a script of tests/clients with the servers of a folder.
func clientSuite(t *testing.T, programs string, args ...string) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "node", args...)
	cmd.Dir = filepath.Join(process.Root(), "tests", "clients")
	cmd.Env = append(os.Environ(), "SKEIN_BIN="+programs, "SKEIN_LOGS="+t.TempDir())
	cmd.Cancel = func() error { return cmd.Process.Signal(os.Interrupt) } // the suite then stops its processes
	cmd.WaitDelay = 10 * time.Second
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Errorf("node %q with %s: %v\n%s", args, programs, err, out)
	}
}
