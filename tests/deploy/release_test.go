//go:build e2e

package deploy

import (
	"crypto/sha256"
	"debug/elf"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/skein-mesh/skein/internal/apikey"
)

// makeStub replaces make. It builds a release for one system in the folder $DIST.
const makeStub = `#!/bin/sh
[ "$*" = release ] && HOME=$OWN_HOME exec "$ROOT/.ci/release" "$DIST" linux/amd64
`

// release creates a signed release and verifies it, with the commands of CONTRIBUTING.md.
func release(t *testing.T) string {
	t.Helper()
	home := t.TempDir()
	dist, programs := filepath.Join(home, "dist"), filepath.Join(home, "bin")
	if err := os.Mkdir(programs, 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(programs, "make"), []byte(makeStub), 0o700); err != nil {
		t.Fatal(err)
	}
	script := "set -eu\n"
	for _, block := range regexp.MustCompile("(?s)```sh\n(ssh-keygen.*?)```").FindAllStringSubmatch(read(t, filepath.Join(root, "CONTRIBUTING.md")), -1) {
		script += block[1] + "cd \"$DIST\"\n"
	}
	from, err := filepath.Abs(root)
	if err != nil {
		t.Fatal(err)
	}
	cmd := exec.CommandContext(t.Context(), "bash", "-c", script)
	cmd.Env = append(os.Environ(), "ROOT="+from, "DIST="+dist, "HOME="+home, "OWN_HOME="+os.Getenv("HOME"), "PATH="+programs+":"+os.Getenv("PATH"))
	out, err := cmd.CombinedOutput()
	if err != nil || !strings.Contains(string(out), `Good "skein-release" signature for skein`) {
		t.Fatalf("%v\n%s", err, out)
	}
	return dist
}

// TestReleaseIsReproducible builds a release twice, in different folders.
func TestReleaseIsReproducible(t *testing.T) {
	t.Parallel()
	first, second := release(t), release(t)
	sums := read(t, filepath.Join(first, "SHA256SUMS"))
	if again := read(t, filepath.Join(second, "SHA256SUMS")); again != sums {
		t.Errorf("got\n%s, then\n%s", sums, again)
	}
	lines := strings.Split(strings.TrimSpace(sums), "\n")
	if len(lines) != 3 {
		t.Errorf("want an archive, a Debian package and the provenance: %q", lines)
	}
	described(t, first)
	for _, line := range lines {
		sum, name, _ := strings.Cut(line, "  ")
		text := sha256.Sum256([]byte(read(t, filepath.Join(first, name))))
		if hex.EncodeToString(text[:]) != sum {
			t.Errorf("%s has a different checksum", name)
		}
	}
	installed(t, first)
	unpacked(t, first)
}

// described checks the provenance, and the SBOMs in the archive.
func described(t *testing.T, dist string) {
	t.Helper()
	var statement struct {
		Subject []struct {
			Name   string
			Digest struct{ SHA256 string }
		}
	}
	if err := json.Unmarshal([]byte(read(t, filepath.Join(dist, "provenance.json"))), &statement); err != nil || len(statement.Subject) != 2 {
		t.Fatalf("%v, %+v", err, statement)
	}
	for _, s := range statement.Subject {
		if !strings.Contains(read(t, filepath.Join(dist, "SHA256SUMS")), s.Digest.SHA256+"  "+s.Name+"\n") {
			t.Errorf("the provenance has another checksum of %s", s.Name)
		}
	}
	archives, _ := filepath.Glob(filepath.Join(dist, "*.tar.gz")) // fails only if the pattern is invalid
	out, err := exec.CommandContext(t.Context(), "tar", "--wildcards", "-xzOf", archives[0], "*/skein-router.cdx.json").Output()
	if err != nil {
		t.Fatal(err)
	}
	var sbom struct{ Components []struct{ Name string } }
	if err := json.Unmarshal(out, &sbom); err != nil || !strings.Contains(fmt.Sprint(sbom), "google.golang.org/grpc") {
		t.Errorf("the SBOM of the router does not contain gRPC: %v, %+v", err, sbom)
	}
}

// installed installs, upgrades, removes and purges the Debian package in an empty system.
func installed(t *testing.T, dist string) {
	t.Helper()
	debs, err := filepath.Glob(filepath.Join(dist, "*.deb"))
	if err != nil || len(debs) != 1 {
		t.Fatalf("%q, %v", debs, err)
	}
	if got := printed(t, "dpkg-deb", "--field", debs[0], "Version"); got != number(t) {
		t.Errorf("the package has the version %s, want %s", got, number(t))
	}
	system := newSystem(t)
	system.dpkg("--install", debs[0])
	complete(t, system.dir)
	documented(t, system.path("usr/share/doc/skein"), system.path("usr/share/skein"))
	servesPages(t, system.path("usr/bin/skein"))
	settings, state := system.path("etc/skein/router.env"), system.path("var/lib/private/skein-router")
	if err := os.WriteFile(settings, []byte("SKEIN_GRPC=127.0.0.1:5005\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.MkdirAll(state, 0o700); err != nil {
		t.Fatal(err)
	}
	rules := system.path("etc/skein/skein.yaml")
	if err := os.WriteFile(rules, []byte("sse: true\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	keyFile := system.path("etc/skein/admin.key")
	key := read(t, keyFile)
	system.dpkg("--install", debs[0]) // upgrades it
	system.dpkg("--remove", "skein")
	if text := read(t, settings); !strings.Contains(text, "5005") || gone(state) || read(t, rules) != "sse: true\n" || read(t, keyFile) != key {
		t.Errorf("settings or state were lost: %q", text)
	}
	system.dpkg("--purge", "skein")
	if !gone(settings) || !gone(rules) || !gone(keyFile) || !gone(state) || !gone(system.path("usr/bin/skein")) {
		t.Error("files are left after a purge")
	}
}

// system is a folder that dpkg uses as the root folder.
type system struct {
	t   *testing.T
	dir string
}

func newSystem(t *testing.T) system {
	t.Helper()
	s := system{t, t.TempDir()}
	for _, folder := range []string{"var/lib/dpkg/info", "var/lib/dpkg/updates", "etc"} {
		if err := os.MkdirAll(s.path(folder), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	if err := os.WriteFile(s.path("var/lib/dpkg/status"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	return s
}

func (s system) path(name string) string { return filepath.Join(s.dir, name) }

// dpkg runs dpkg. The scripts of the package run outside of the folder, with $DPKG_ROOT,
// because the folder contains no shell.
func (s system) dpkg(args ...string) {
	s.t.Helper()
	args = append([]string{"--root=" + s.dir, "--log=/dev/null", "--force-script-chrootless,not-root,architecture,confold,unsafe-io"}, args...)
	if out, err := exec.CommandContext(s.t.Context(), "dpkg", args...).CombinedOutput(); err != nil {
		s.t.Fatalf("%v\n%s", err, out)
	}
}

func gone(path string) bool {
	_, err := os.Stat(path)
	return os.IsNotExist(err)
}

// complete checks the files that were installed into a folder.
func complete(t *testing.T, into string) {
	t.Helper()
	if groups := read(t, filepath.Join(into, "etc/group")); !strings.Contains(groups, "skein:") {
		t.Errorf("the group for certificates is missing: %q", groups)
	}
	for _, program := range []string{"skein", "skein-edge", "skein-router", "skein-presence"} {
		f, err := elf.Open(filepath.Join(into, "usr/bin", program))
		if err != nil {
			t.Fatal(err)
		}
		if libraries, err := f.ImportedLibraries(); err != nil || len(libraries) > 0 {
			t.Errorf("%s is not static: %q, %v", program, libraries, err)
		}
		_ = f.Close()
	}
	for _, file := range []string{"usr/lib/systemd/system/skein.service", "etc/skein/skein.env", "etc/skein/fleet.yaml"} {
		if read(t, filepath.Join(into, file)) != read(t, filepath.Join(root, "deploy/systemd", filepath.Base(file))) {
			t.Errorf("%s is not the file of deploy/systemd", file)
		}
	}
	key := strings.TrimSpace(read(t, filepath.Join(into, "etc/skein/admin.key")))
	added, fromTemplate := strings.CutPrefix(read(t, filepath.Join(into, "etc/skein/skein.yaml")), read(t, root+"/deploy/systemd/skein.yaml"))
	if !fromTemplate || !strings.Contains(added, apikey.SHA256(key)) {
		t.Errorf("want the file of deploy/systemd with the hash of the new key, got:\n%s", added)
	}
	for _, service := range services {
		unit := read(t, filepath.Join(into, "usr/lib/systemd/system/skein-"+service+".service"))
		if program := "/usr/bin/skein-" + service; !strings.Contains(unit, "ExecStart="+program+"\n") {
			t.Errorf("the unit of %s does not start %s", service, program)
		}
		if info, err := os.Stat(filepath.Join(into, "etc/skein", service+".env")); err != nil || info.Mode().Perm() != 0o600 {
			t.Errorf("settings of %s: %v, %v", service, info, err)
		}
		if !strings.Contains(read(t, filepath.Join(into, "etc/skein", service+".env")), "\nSKEIN_CONFIG=/etc/skein/fleet.yaml\n") || gone(filepath.Join(into, "etc/skein/fleet.yaml")) {
			t.Errorf("%s has no file to reload", service)
		}
	}
}

var (
	services = []string{"edge", "router", "presence"}
	exposure = regexp.MustCompile(`Overall exposure level for \S+: ([0-9.]+)`)
)

// TestUnitsAreHardened checks the units with systemd-analyze, which works without a
// running systemd.
func TestUnitsAreHardened(t *testing.T) {
	t.Parallel()
	for _, own := range []string{"skein", "skein-edge", "skein-router", "skein-presence"} {
		unit := filepath.Join(root, "deploy/systemd", own+".service")
		out, err := exec.CommandContext(t.Context(), "systemd-analyze", "security", "--offline=yes", "--threshold=20", unit).CombinedOutput()
		if err != nil || !exposure.Match(out) {
			t.Errorf("%s: exposure is above 2.0 of 10, or unknown: %v\n%s", unit, err, out)
		}
		out, _ = exec.CommandContext(t.Context(), "systemd-analyze", "verify", "--man=no", unit).CombinedOutput()
		for line := range strings.Lines(string(out)) {
			// The programs are not installed on the machine that runs the tests.
			if strings.Contains(line, own) && !strings.Contains(line, " is not executable") {
				t.Errorf("%s: %s", unit, line)
			}
		}
	}
}

func read(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}
