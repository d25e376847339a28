//go:build e2e

package clients

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/skein-mesh/skein/tests/process"
)

func TestClientsConform(t *testing.T) {
	t.Parallel()
	for name, driver := range map[string]string{
		"js": "node drivers/js.mjs",
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			conforms(t, driver)
		})
	}
}

func TestSuiteFindsKnownFaults(t *testing.T) {
	t.Parallel()
	node(t, "--test", "--test-reporter=spec", "faults.test.mjs")
}

// conforms runs the suite for a client of this repository, which must have every feature but long-poll.
func conforms(t *testing.T, args ...string) {
	t.Helper()
	out := node(t, append([]string{"run.mjs"}, args...)...)
	for line := range strings.Lines(out) {
		if strings.HasPrefix(line, "skip") && !strings.Contains(line, "feature longpoll") {
			t.Errorf("the driver lacks a feature: %s", line)
		}
	}
}

func node(t *testing.T, args ...string) string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "node", args...)
	cmd.Env = append(os.Environ(), "SKEIN_BIN="+filepath.Dir(process.Built(t, "skein")), "SKEIN_LOGS="+t.TempDir())
	cmd.Cancel = func() error { return cmd.Process.Signal(os.Interrupt) } // the suite then stops its processes
	cmd.WaitDelay = 10 * time.Second
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Errorf("node: %v", err)
	}
	t.Logf("%s", out)
	return string(out)
}
