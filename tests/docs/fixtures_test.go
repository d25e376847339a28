//go:build e2e

package docs

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/skein-mesh/skein/tests/process"
)

// TestFixturesOfTestYourApp saves each block that begins with a file name, and runs the tests in them.
func TestFixturesOfTestYourApp(t *testing.T) {
	page, err := os.ReadFile(filepath.Join(process.Root(), "docs/test-your-app.md"))
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	for _, file := range regexp.MustCompile("(?s)```\\w+\n((?://|#) (\\S+)\n.*?)```").FindAllSubmatch(page, -1) {
		if err := os.WriteFile(filepath.Join(dir, string(file[2])), file[1], 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if err := os.Symlink(filepath.Join(process.Root(), "tests/phoenixjs/node_modules"), filepath.Join(dir, "node_modules")); err != nil {
		t.Fatal(err)
	}
	for command, passed := range map[string]string{"node --test orders.test.mjs": `pass 1\n`, "python3 -m unittest": `Ran 1 test`} {
		ctx, cancel := context.WithTimeout(t.Context(), timeout)
		cmd := exec.CommandContext(ctx, "sh", "-c", "exec "+command)
		cmd.Dir, cmd.WaitDelay = dir, process.Patience
		cmd.Env = append(os.Environ(), "PATH="+filepath.Dir(process.Built(t, "skein"))+":"+os.Getenv("PATH"))
		out, err := cmd.CombinedOutput()
		cancel()
		if err != nil || !regexp.MustCompile(passed).Match(out) {
			t.Errorf("%s: %v\n%s", command, err, out)
		}
	}
}
