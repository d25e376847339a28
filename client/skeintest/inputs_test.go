package skeintest_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/skein-mesh/skein/tests/process"
)

// The files are outside of the module, where go test normally ignores them.
func TestChangedSettingsEndTheCachedResult(t *testing.T) {
	useBuiltProgram(t)
	folder := t.TempDir()
	modified := time.Now().Add(-time.Hour) // go test caches nothing that depends on a very new file
	write := func(name, text string) {
		path := filepath.Join(folder, name)
		modified = modified.Add(time.Minute)
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		if err := os.Chtimes(path, modified, modified); err != nil {
			t.Fatal(err)
		}
	}
	expectCached := func(after string, want bool) {
		cmd := exec.CommandContext(t.Context(), "go", "test", "-vet=off", "./client/skeintest/testdata/cached")
		cmd.Dir = process.Root()
		out, err := cmd.CombinedOutput()
		if err != nil || strings.Contains(string(out), "(cached)") != want {
			t.Fatalf("after %s: got %s (%v), want a cached result: %t", after, out, err, want)
		}
	}

	const rules = "\nnamespaces: [{topics: room, join: open, push: handler, handler: 'http://${APP_GRPC}/${ROUTE:-a}'}]\n"
	keys := "connect: open\ntoken_secrets: " + filepath.Join(folder, "token.key")
	write("token.key", "Zk3v9QpX1mC7tLw0Rb5yHn8sJd2gEa6uVo4iTc")
	write("skein.yaml", keys+rules)
	t.Setenv("RULES", filepath.Join(folder, "skein.yaml"))
	expectCached("the first run", false)
	expectCached("no change", true)

	write("skein.yaml", keys+rules+"max_joins: 5\n")
	expectCached("a change of the rules", false)

	write("token.key", "Ua7e2MxK9qB4zPf1Wd6hYs3nGr8jLc0vTo5iEb")
	expectCached("a change of the key", false)

	t.Setenv("ROUTE", "b")
	expectCached("a change of a variable", false)
	expectCached("no further change", true)
}
