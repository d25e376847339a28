//go:build e2e

package release

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/skein-mesh/skein/tests/process"
)

// rehearsal is a tagged clone with its own registry and container engine.
type rehearsal struct {
	version   string
	clone     string
	published string // folder of the release
	registry  *process.Process
	env       []string // the variables that scripts can use
}

func newRehearsal(t *testing.T) *rehearsal {
	t.Helper()
	home := t.TempDir()
	address := process.Addresses(t, 1)[0]
	r := &rehearsal{version: strings.TrimSpace(read(t, process.Root(), "pkg/version/VERSION")), clone: filepath.Join(home, "skein")}
	r.published = filepath.Join(home, "releases", "v"+r.version)
	r.registry = process.New(t, "registry", "docker-registry", "", "serve", "testdata/registry.yaml").
		With("REGISTRY_HTTP_ADDR="+address, "REGISTRY_STORAGE_FILESYSTEM_ROOTDIRECTORY="+filepath.Join(home, "registry"))
	r.env = append(os.Environ(), "ROOT="+process.Root(), "DATA="+filepath.Join(process.Root(), "tests/release/testdata"),
		"VERSION="+r.version, "CLONE="+r.clone, "FILES="+r.published, "REGISTRY="+address+"/skein", "TO="+filepath.Dir(r.published),
		"GITHUB=", "SIGNING_KEY=", "MAKEFLAGS=", "PUB_CACHE="+filepath.Join(home, "pub"),
		"GIT_CONFIG_COUNT=1", "GIT_CONFIG_KEY_0=gc.auto", "GIT_CONFIG_VALUE_0=0") // git would move files in the background
	r.startEngine(t, home)
	// The clone also gets the changes that are not committed yet.
	r.run(t, home, `git clone -q --no-tags "$ROOT" skein; cd skein
		git config user.name Test; git config user.email test@example.invalid
		git config commit.gpgSign false; git config tag.gpgSign false
		git -C "$ROOT" diff --binary HEAD | git apply --index --allow-empty
		sed -i "0,/^## .*/s//## $VERSION (2030-01-02)/" CHANGELOG.md
		git commit -qam release --allow-empty; .ci/tag`)
	return r
}

// startEngine starts an engine without networks of its own, so containers use loopback.
func (r *rehearsal) startEngine(t *testing.T, home string) {
	t.Helper()
	host := "unix://" + home + "/docker.sock"
	// Another client than that of Debian may not support builds.
	r.run(t, home, "mkdir bin; ln -s /usr/bin/docker bin")
	r.env = append(r.env, "DOCKER_HOST="+host, "DOCKER_CONFIG="+home, "PATH="+home+"/bin:"+os.Getenv("PATH"))
	engine := process.New(t, "dockerd", "/usr/sbin/dockerd", "", "--host", host, "--data-root", home+"/data", "--exec-root", home+"/exec",
		"--pidfile", home+"/pid", "--bridge=none", "--iptables=false", "--ip-forward=false", "--log-level=warn")
	r.await(t, engine, "docker version")
	t.Cleanup(func() {
		engine.Stop(t)
		_ = exec.Command("umount", home+"/exec/netns/default").Run() // only a container creates this mount
	})
}

// await starts a server, and waits until a script succeeds.
func (r *rehearsal) await(t *testing.T, server *process.Process, script string) {
	t.Helper()
	server.Launch(t)
	process.Eventually(t, 4*process.Patience, server.ID+" responds", func() bool {
		server.Alive(t)
		return r.command(t, "", script).Run() == nil
	})
}

func (r *rehearsal) command(t *testing.T, dir, script string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(t.Context(), "bash", append([]string{"-euo", "pipefail", "-c", script, "bash"}, args...)...)
	cmd.Dir, cmd.Env = dir, r.env
	return cmd
}

// run runs a script in a folder, and returns its output.
func (r *rehearsal) run(t *testing.T, dir, script string, args ...string) string {
	t.Helper()
	var stderr strings.Builder
	cmd := r.command(t, dir, script, args...)
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s: %v\n%s%s", script, err, out, &stderr)
	}
	return strings.TrimSpace(string(out))
}

// fails checks that a script fails in the clone, with a text in its output.
func (r *rehearsal) fails(t *testing.T, script, want string) {
	t.Helper()
	if out, err := r.command(t, r.clone, script).CombinedOutput(); err == nil || !strings.Contains(string(out), want) {
		t.Errorf("%s: got %v, want a failure with %q:\n%s", script, err, want, out)
	}
}

// manual returns the block of commands in .ci/README.md that begins with a text.
func manual(t *testing.T, beginning string) string {
	t.Helper()
	page := read(t, process.Root(), ".ci/README.md")
	block := regexp.MustCompile("(?s)```sh\n(" + regexp.QuoteMeta(beginning) + ".*?)```").FindStringSubmatch(page)
	if block == nil {
		t.Fatalf(".ci/README.md has no block that begins with %q", beginning)
	}
	return block[1]
}

func read(t *testing.T, path ...string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(path...))
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}
