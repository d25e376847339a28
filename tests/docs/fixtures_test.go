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

// TestFixturesOfTestYourApp runs the tests of examples/test-fixtures, whose configuration the manual shows.
func TestFixturesOfTestYourApp(t *testing.T) {
	dir := t.TempDir()
	if err := os.CopyFS(dir, os.DirFS(filepath.Join(process.Root(), "examples/test-fixtures"))); err != nil {
		t.Fatal(err)
	}

	shown := yamlTexts(t, filepath.Join(process.Root(), "docs/test-your-app.md"))[0]
	used := yamlTexts(t, filepath.Join(dir, "skein.yaml"))[0]
	if shown != "# skein.yaml\n"+used {
		t.Errorf("the manual shows\n%s\nbut the fixtures use\n%s", shown, used)
	}

	if err := os.Symlink(filepath.Join(process.Root(), "tests/phoenixjs/node_modules"), filepath.Join(dir, "node_modules")); err != nil {
		t.Fatal(err)
	}

	const nodeTest = "orders.test.mjs"
	for command, passed := range map[string]string{"node --test " + nodeTest: `pass 1\n`, "python3 -m unittest": `Ran 1 test`} {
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
