//go:build e2e

package e2e

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/skein-mesh/skein/tests/process"
)

// TestPhoenixJS runs the tests of tests/phoenixjs in Node. They use five versions of the
// npm package phoenix, realtime-js, pages in a browser, and clients/node. Each file starts
// its own fleet.
func TestPhoenixJS(t *testing.T) {
	t.Parallel()
	files, err := filepath.Glob("../phoenixjs/*/*.test.mjs")
	if err != nil || len(files) == 0 {
		t.Fatalf("no test files: %v", err)
	}
	for _, path := range files {
		t.Run(filepath.Base(path), func(t *testing.T) {
			t.Parallel()
			runNode(t, path)
		})
	}
}

// TestPagesEqualTheirDatabase runs the judge with more seeds, apps and browsers than TestPhoenixJS does.
func TestPagesEqualTheirDatabase(t *testing.T) {
	t.Parallel()
	for name, env := range map[string][]string{
		"guide":   {"SKEIN_SEEDS=12", "SKEIN_APP=guide"},
		"tracker": {"SKEIN_SEEDS=8", "SKEIN_APP=tracker"},
		"refresh": {"SKEIN_REFRESH=default", "SKEIN_APP=tracker"},
		"firefox": {"SKEIN_SEEDS=2", "SKEIN_BROWSER=firefox"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			runNode(t, "judge/judge.test.mjs", env...)
		})
	}
}

func runNode(t *testing.T, file string, env ...string) {
	t.Helper()
	folder, err := filepath.Abs(filepath.Join("..", "phoenixjs"))
	if err != nil {
		t.Fatal(err)
	}
	if _, err := os.Stat(filepath.Join(folder, "node_modules")); err != nil {
		t.Fatalf("%v: run npm ci in tests/phoenixjs first", err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 15*time.Minute)
	defer cancel()
	logs := t.TempDir()
	cmd := exec.CommandContext(ctx, "node", "--test", "--test-reporter=spec", file)
	cmd.Dir = folder
	cmd.Env = append(os.Environ(), "SKEIN_BIN="+filepath.Dir(process.Built(t, "skein")), "SKEIN_LOGS="+logs)
	cmd.Env = append(cmd.Env, env...)
	cmd.Cancel = func() error { return cmd.Process.Signal(os.Interrupt) } // Node then stops its fleet
	cmd.WaitDelay = 10 * time.Second
	out, err := cmd.CombinedOutput()
	if err != nil {
		attach(t, logs)
		t.Errorf("node: %v", err)
	}
	t.Logf("%s", out)
}

// attach logs the last lines of all files in a folder.
func attach(t *testing.T, folder string) {
	t.Helper()
	files, _ := filepath.Glob(filepath.Join(folder, "*.log"))
	for _, name := range files {
		text, _ := os.ReadFile(name)
		var o process.Output
		_, _ = o.Write(text)
		t.Logf("output of %s:\n%s", filepath.Base(name), o.Tail(15))
	}
}
