//go:build e2e

package docs

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/skein-mesh/skein/tests/process"
)

// standIns maps the scripts of testdata/rehearsal to the programs that they replace.
var standIns = map[string][]string{
	"program": {"skein", "skein-edge", "skein-router", "skein-presence"},
	"make":    {"make"},
	"docker":  {"docker"},
	"git":     {"git"},
	"sudo":    {"sudo"},
	"sysctl":  {"sysctl"},
	"paths":   {"flask", "go", "haproxy", "kubectl", "nginx", "node", "npm", "openssl"},
}

// rehearse runs a block with scripts instead of the real programs.
func rehearse(t *testing.T, b block) (output string, err error) {
	t.Helper()
	dir := filepath.Join(t.TempDir(), "skein")
	mirror(t, dir)
	replace(t, dir)
	where := dir
	if strings.HasPrefix(b.page, "deploy/") { // commands of this page run in its own folder
		where = filepath.Join(dir, filepath.Dir(b.page))
	}
	ctx, cancel := context.WithTimeout(t.Context(), timeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, "bash", "-e", "-o", "pipefail", "-c", b.text)
	cmd.Dir = where
	cmd.Env = []string{
		"PATH=" + filepath.Join(dir, "bin"), "REAL=" + os.Getenv("PATH"), "HOME=" + dir, "ROOT=" + process.Root(),
		"PROGRAMS=" + filepath.Dir(process.Built(t, "skein")),
		"REAL_HOME=" + os.Getenv("HOME"), "XDG_CACHE_HOME=" + os.Getenv("XDG_CACHE_HOME"), // where .ci/tool has Compose
	}
	out, err := cmd.CombinedOutput()
	return string(out), err
}

// replace replaces the programs and scripts of the repository.
func replace(t *testing.T, dir string) {
	t.Helper()
	if err := os.Remove(filepath.Join(dir, "bin")); err != nil {
		t.Fatal(err)
	}
	for _, folder := range []string{"bin", ".ci"} {
		if err := os.Mkdir(filepath.Join(dir, folder), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	stand := func(name, path string) {
		from := filepath.Join(process.Root(), "tests/docs/testdata/rehearsal", name)
		if err := os.Symlink(from, filepath.Join(dir, path)); err != nil {
			t.Fatal(err)
		}
	}
	for name, programs := range standIns {
		for _, program := range programs {
			stand(name, "bin/"+program)
		}
	}
	scripts, err := os.ReadDir(filepath.Join(process.Root(), ".ci"))
	if err != nil {
		t.Fatal(err)
	}
	for _, script := range scripts {
		if !script.IsDir() && !strings.Contains(script.Name(), ".") {
			stand("paths", ".ci/"+script.Name())
		}
	}
}
