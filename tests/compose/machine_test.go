//go:build e2e

package compose

import (
	"archive/tar"
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/skein-mesh/skein/tests/process"
)

// patience is generous, because a command can compile a program or build images.
const patience = 10 * time.Minute

// machine is the computer of a reader of the manual. It has a container engine and a network of its
// own, so the fixed ports of the pages are free, and nothing in it can reach another machine.
type machine struct {
	*engine

	pid  int    // of the engine
	home string // contains the checkout, as the folder "skein"
	dir  string // where commands run

	session string // the variables and functions that pasted blocks have defined
}

func startMachine(t *testing.T) *machine {
	t.Helper()
	m := &machine{home: t.TempDir()}
	m.engine, m.pid = startDaemon(t, syscall.CLONE_NEWNET)
	m.dir = checkout(t, m.home)
	m.run(t, "ip link set lo up")

	// The interface of each container would get an IPv6 address a moment after its start. Chromium takes that for
	// another network, and fails its open requests with ERR_NETWORK_CHANGED.
	m.run(t, "[ ! -d /proc/sys/net/ipv6 ] || echo 1 >/proc/sys/net/ipv6/conf/default/disable_ipv6")
	return m
}

// checkout creates the folder "skein" in home. Images are built from a copy, because Docker
// follows no links, and paths such as ../my-fleet must stay in home.
func checkout(t *testing.T, home string) string {
	t.Helper()
	dir := filepath.Join(home, "skein")
	script := `mkdir "$1" && cp -R LICENSE bin deploy "$1" && chmod -R a+rX "$1"`
	cmd := exec.CommandContext(t.Context(), "sh", "-c", script, "sh", dir)
	cmd.Dir = root
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	return dir
}

// prelude lets the commands of the manual run unchanged. COMPOSE names the program behind
// "docker compose". Go runs in the real checkout, where its cache applies, and skein is installed.
const prelude = `set -e
docker() {
  if [ "$1" != compose ]; then command docker "$@"; return; fi
  shift
  $COMPOSE "$@"
}
go() {
  if [ "$1" = -C ]; then shift 2; fi
  (cd "$ROOT" && command go "$@")
}
PATH=$ROOT/bin:$PATH
`

func (m *machine) command(ctx context.Context, script string) *exec.Cmd {
	script = prelude + m.session + script
	cmd := exec.CommandContext(ctx, "nsenter", "--net", "--target", strconv.Itoa(m.pid), "bash", "-c", script)
	cmd.Dir, cmd.Env = m.dir, slices.Concat(m.env, []string{"ROOT=" + process.Root(), "PWD=" + m.dir, "no_proxy=*"})
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	return cmd
}

// attempt runs a script, and returns all its output.
func (m *machine) attempt(ctx context.Context, script string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	out, err := m.command(ctx, script).CombinedOutput()
	if err != nil {
		err = fmt.Errorf("%s: %w\n%s", script, err, tail(string(out), 30))
	}
	return string(out), err
}

func (m *machine) run(t *testing.T, script string) string {
	t.Helper()
	out, err := m.attempt(t.Context(), script)
	if err != nil {
		t.Fatal(err)
	}
	return out
}

// paste runs a block as in a reader's shell, which keeps its variables and functions for later commands.
func (m *machine) paste(t *testing.T, script string) string {
	t.Helper()
	out := m.run(t, script)
	for _, definition := range regexp.MustCompile(`(?m)^(export |\w+\(\) ).*`).FindAllString(script, -1) {
		m.session += definition + "\n"
	}
	return out
}

// until repeats a script until it succeeds.
func (m *machine) until(t *testing.T, script string) (out string) {
	t.Helper()
	eventually(t, 2*time.Minute, "a command succeeds", func() (err error) {
		out, err = m.attempt(t.Context(), script)
		return err
	})
	return out
}

// serve starts a script that runs until the test ends, and waits until it prints a text.
func (m *machine) serve(t *testing.T, script, text string) {
	t.Helper()
	log, err := os.CreateTemp(m.home, "log")
	if err != nil {
		t.Fatal(err)
	}
	cmd := m.command(t.Context(), script)
	cmd.Stdout, cmd.Stderr = log, log
	if err := errors.Join(cmd.Start(), log.Close()); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = cmd.Wait() }) // the end of the test kills it
	eventually(t, patience, script, func() error {
		out, err := os.ReadFile(log.Name())
		if err == nil && !bytes.Contains(out, []byte(text)) {
			err = fmt.Errorf("got %q, want %q", out, text)
		}
		return err
	})
}

// removeContainers makes the end of the test remove all containers, and print their logs after a failure.
func (m *machine) removeContainers(t *testing.T) {
	t.Cleanup(func() {
		ctx := context.WithoutCancel(t.Context())
		if t.Failed() {
			logs, err := m.attempt(ctx, `for c in $(docker ps -a --format '{{.Names}}'); do
				echo "== $c"; docker logs --tail 12 "$c" 2>&1 | cut -c 1-400; done`)
			t.Logf("logs of the containers: %v\n%s", err, logs)
		}
		if _, err := m.attempt(ctx, "docker ps -aq | xargs -r docker rm --force"); err != nil {
			t.Error(err)
		}
	})
}

// block returns the only block of a page that begins with a text.
func block(t *testing.T, page, beginning string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(root, page))
	if err != nil {
		t.Fatal(err)
	}
	found := regexp.MustCompile("(?s)```\\w+\n("+regexp.QuoteMeta(beginning)+".*?)```").FindAllSubmatch(text, -1)
	if len(found) != 1 {
		t.Fatalf("%s has %d blocks that begin with %q, want one", page, len(found), beginning)
	}
	return string(found[0][1])
}

// importJaeger creates a replacement for the image of Jaeger, with the entry point, the user and
// the volume of its Dockerfile. It has the version that .ci/pinned builds.
func (e *engine) importJaeger(t *testing.T) {
	t.Helper()
	path, err := exec.CommandContext(t.Context(), root+"/.ci/tool", "jaeger", "--path").Output()
	if err != nil {
		t.Fatal("build Jaeger: ", err)
	}
	pinned, err := os.ReadFile(root + "/.ci/pinned/jaeger/go.mod")
	if !bytes.Contains(pinned, []byte("jaegertracing/jaeger v1.75.0 ")) {
		t.Fatal("want the module v1.75.0, which contains Jaeger 2.12.0: ", err)
	}
	program := strings.TrimSpace(string(path))
	changes := []string{fmt.Sprintf("ENTRYPOINT [%q]", "/cmd/jaeger/jaeger-linux"), "USER 10001", "VOLUME /tmp"}
	e.importImage(t, "jaegertracing/jaeger:2.12.0", changes, func(i image) {
		i.executable(program, "/cmd/jaeger/jaeger-linux")
	})
}

// importBackend creates an image with the example backend, as its Dockerfile does.
func (e *engine) importBackend(t *testing.T, name string) {
	t.Helper()
	changes := []string{`ENTRYPOINT ["/go-chat"]`, "USER 65532:65532", "ENV CHAT_LISTEN=:50051"}
	e.importImage(t, name, changes, func(i image) { i.executable(builtChat(t), "/go-chat") })
}

// executable adds a static program at another path.
func (i image) executable(from, to string) {
	program, err := os.ReadFile(from)
	if err != nil {
		i.t.Fatal(err)
	}
	i.header(&tar.Header{Name: strings.TrimPrefix(to, "/"), Mode: 0o755, Size: int64(len(program))})
	if _, err := i.tar.Write(program); err != nil {
		i.t.Fatal(err)
	}
}
