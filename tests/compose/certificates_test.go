//go:build e2e

package compose

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/skein-mesh/skein/tests/process"
)

// TestEachContainerReadsOnlyItsOwnPrivateKey runs the jobs for certificates without an engine, on a folder for each
// volume. The volume of the authority exists already, as after an upgrade.
func TestEachContainerReadsOnlyItsOwnPrivateKey(t *testing.T) {
	t.Parallel()
	t.Run("project", func(t *testing.T) { wantOwnKeys(t, newProject) })
	t.Run("demo", func(t *testing.T) { wantOwnKeys(t, `cd "$ROOT/deploy/compose"; `) })
}

// wantOwnKeys checks the fleet in the folder that a script enters.
func wantOwnKeys(t *testing.T, script string) {
	withEachVersion(t, func(t *testing.T, shell func(dir, script string) (string, error)) {
		text, err := shell(t.TempDir(), script+"docker compose --profile '*' config")
		services := parseProject(t, text, err).Services

		volumes := t.TempDir()
		authority := createAuthority(t, filepath.Join(volumes, "authority"))
		for _, s := range services {
			if s.createsCertificates() {
				s.runOn(t, volumes)
			}
		}

		for name, s := range services {
			if s.createsCertificates() {
				continue
			}

			want := strings.Fields(s.Environment["SKEIN_TLS_KEY"])
			if got := s.privateKeys(volumes); !slices.Equal(got, want) {
				t.Errorf("%s can read %q, want %q", name, got, want)
			}

			if ca := s.Environment["SKEIN_TLS_CA"]; ca != "" {
				trusted, err := os.ReadFile(s.onHost(volumes, ca))
				if err != nil || string(trusted) != authority {
					t.Errorf("%s does not trust the existing authority alone: %v", name, err)
				}
			}
		}
	})
}

// createAuthority returns the certificate of a new authority in a new folder.
func createAuthority(t *testing.T, dir string) string {
	t.Helper()
	if err := os.Mkdir(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	runSkein(t, "keys", "certs", "earlier", "--dir", t.TempDir(), "--authority", dir)

	certificate, err := os.ReadFile(filepath.Join(dir, "ca.crt"))
	if err != nil {
		t.Fatal(err)
	}
	return string(certificate)
}

func runSkein(t *testing.T, args ...string) {
	t.Helper()
	out, err := exec.CommandContext(t.Context(), process.Built(t, "skein"), args...).CombinedOutput()
	if err != nil {
		t.Fatalf("skein %q: %v\n%s", args, err, out)
	}
}

func (s service) createsCertificates() bool { return slices.Contains(s.Entrypoint, "certs") }

// runOn runs the command of a service, with the folders in volumes in place of its mounts.
func (s service) runOn(t *testing.T, volumes string) {
	t.Helper()
	for _, v := range s.Volumes {
		if err := os.MkdirAll(filepath.Join(volumes, v.Source), 0o700); err != nil {
			t.Fatal(err)
		}
	}

	args := slices.Concat(s.Entrypoint[1:], s.Command)
	for i, arg := range args {
		if flag, value, ok := strings.Cut(arg, "="); ok {
			args[i] = flag + "=" + s.onHost(volumes, value)
		}
	}
	runSkein(t, args...)
}

// onHost translates a path in the container.
func (s service) onHost(volumes, path string) string {
	for _, v := range s.Volumes {
		if rest, ok := strings.CutPrefix(path, v.Target); ok {
			return filepath.Join(volumes, v.Source, rest)
		}
	}
	return path
}

// privateKeys returns the paths that the keys in its volumes have in the container.
func (s service) privateKeys(volumes string) (paths []string) {
	for _, v := range s.Volumes {
		files, _ := filepath.Glob(filepath.Join(volumes, v.Source, "*.key")) // the pattern is valid
		for _, file := range files {
			paths = append(paths, filepath.Join(v.Target, filepath.Base(file)))
		}
	}
	return paths
}
