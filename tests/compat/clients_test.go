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
	eachRelease(t, func(t *testing.T, released string) {
		if store, _ := filepath.Glob(released + "/../clients/js/src/store*"); len(store) == 0 { // a file or a folder
			t.Skip("the reliable client began with 0.4.0")
		}
		const driver = "node drivers/js.mjs"
		old := driver + " '" + filepath.Dir(released) + "/clients/js/index.js'"
		clientSuite(t, released, "run.mjs", "--only", groups+"|^expected: (on an older|a stored|users share)", driver)
		clientSuite(t, current(t), "run.mjs", "--only", groups, old)
		clientSuite(t, current(t), "upgrade.mjs", old, driver)
		clientSuite(t, current(t), "old-tab.mjs", filepath.Dir(released)+"/clients/js/index.js")
	})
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
