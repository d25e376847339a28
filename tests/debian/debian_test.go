//go:build e2e

package debian

import (
	"context"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/skein-mesh/skein/tests/process"
)

// TestPackageUnderSystemd runs testdata/steps.sh. Emulation is slow, so all steps share one guest.
func TestPackageUnderSystemd(t *testing.T) {
	files := t.TempDir()
	run(t, "cp", "-r", "docs", "tests/debian/testdata/.", files)
	run(t, "make", "deb", "ARCH=amd64", "TO="+files)
	packLastRelease(t, filepath.Join(files, "released.deb"))
	t.Log(run(t, ".ci/guest", files, "bash", "steps.sh"))
}

// packLastRelease builds the package of the last release, with its own units, settings and scripts.
func packLastRelease(t *testing.T, file string) {
	t.Helper()
	folder := run(t, ".ci/baselines")
	run(t, "sh", "-ec", `cd "$0"
		cp -r bin/* README.md docs proto "$1"
		ARCH=amd64 VERSION=$(cat pkg/version/VERSION) BINARIES=$1 .ci/tool nfpm package --config deploy/package/nfpm.yaml --target "$2"`,
		folder, t.TempDir(), file)
}

func TestProxiesInChromium(t *testing.T) {
	run(t, ".ci/tool", "caddy", "version") // installs it
	t.Log(run(t, "node", "--test", "--test-reporter=spec", "tests/phoenixjs/manual/one-server-proxies.mjs"))
}

// run runs a program in the root of the repository, and returns its output.
func run(t *testing.T, name string, args ...string) string {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Minute)
	defer cancel()
	var stderr strings.Builder
	cmd := exec.CommandContext(ctx, name, args...)
	cmd.Dir = process.Root()
	cmd.Stderr = &stderr
	// A timeout must also end QEMU and the proxies.
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGTERM) }
	cmd.WaitDelay = process.Patience
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s %q: %v\n%s%s", name, args, err, out, &stderr)
	}
	return strings.TrimSpace(string(out))
}
