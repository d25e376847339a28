//go:build e2e

package e2e

import (
	"net"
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

// unit runs the commands of a file of deploy/systemd, and receives the notifications of its process.
type unit struct {
	t       *testing.T
	text    string
	env     []string
	socket  *net.UnixConn
	process *process.Process
}

func newUnit(t *testing.T, name string, env ...string) *unit {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(process.Root(), "deploy/systemd", name+".service"))
	if err != nil {
		t.Fatal(err)
	}
	u := &unit{t: t, text: string(text)}
	if !slices.Equal(u.values("Type"), []string{"notify"}) || len(u.values("WatchdogSec")) != 1 {
		t.Fatalf("%s does not read notifications", name)
	}
	path := filepath.Join(t.TempDir(), "n")
	if u.socket, err = net.ListenUnixgram("unixgram", &net.UnixAddr{Name: path}); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { u.socket.Close() })
	u.env = slices.Concat(env, u.values("Environment"), []string{"NOTIFY_SOCKET=" + path, "WATCHDOG_USEC=2000000"})
	return u
}

func (u *unit) values(key string) (values []string) {
	for _, line := range regexp.MustCompile(`(?m)^`+key+`=(.*)$`).FindAllStringSubmatch(u.text, -1) {
		values = append(values, line[1])
	}
	return values
}

// script returns the commands of a key for a shell, with the programs in bin/.
func (u *unit) script(key string) string {
	return strings.ReplaceAll(strings.Join(u.values(key), " && "), "/usr/bin/", filepath.Dir(process.Built(u.t, "skein"))+"/")
}

func (u *unit) start(env ...string) {
	u.process = process.New(u.t, "service", "sh", "", "-c", "ulimit -c "+u.values("LimitCORE")[0]+" && exec "+u.script("ExecStart")).With(append(u.env, env...)...)
	u.process.Launch(u.t)
}

// await reads notifications until one has a line that begins with want. None may have the line never.
func (u *unit) await(want, never string) {
	u.t.Helper()
	u.socket.SetReadDeadline(time.Now().Add(process.Patience))
	for message := make([]byte, 4096); ; {
		n, err := u.socket.Read(message)
		if err != nil {
			u.t.Fatalf("no %s: %v", want, err)
		}
		lines := strings.Split(string(message[:n]), "\n")
		if slices.Contains(lines, never) {
			u.t.Fatalf("%s came before %s", never, want)
		}
		if slices.ContainsFunc(lines, func(line string) bool { return strings.HasPrefix(line, want) }) {
			return
		}
	}
}

// restarts applies the rule of systemd to the exit of the process.
func (u *unit) restarts() bool {
	<-u.process.Exited
	return !slices.Contains(u.values("RestartPreventExitStatus"), strconv.Itoa(u.process.Cmd.ProcessState.ExitCode()))
}

func TestUnitsReportTheirStateAndSurviveCrashes(t *testing.T) {
	t.Parallel()
	a := process.Addresses(t, 11)
	config := "SKEIN_CONFIG=" + filepath.Join(process.Root(), "deploy/systemd/fleet.yaml")
	// The administrator adds the namespaces, and the package adds an API key.
	const rules, keys = "SKEIN_NAMESPACES=[]", "SKEIN_API_KEYS=[]"
	edge := newUnit(t, "skein-edge", config, rules, "SKEIN_LISTEN="+a[0], "SKEIN_ADMIN="+a[1], "SKEIN_AGENT="+a[2], "SKEIN_ROUTERS="+a[3], "SKEIN_DRAIN_DELAY=0s")
	units := []*unit{
		edge,
		newUnit(t, "skein-presence", config, "SKEIN_GRPC="+a[6], "SKEIN_ADMIN="+a[7], "SKEIN_GOSSIP="+a[8], "SKEIN_DASHBOARD="+a[9]),
		newUnit(t, "skein", "SKEIN_CONFIG="+filepath.Join(process.Root(), "deploy/systemd/skein.yaml"), keys, "SKEIN_ADMIN="+a[10],
			"SKEIN_LISTEN=127.0.0.1:0", "SKEIN_GRPC=127.0.0.1:0", "SKEIN_HTTP=127.0.0.1:0", "SKEIN_PRESENCE_GRPC=127.0.0.1:0", "SKEIN_DASHBOARD=127.0.0.1:0"),
		newUnit(t, "skein-router", config, "SKEIN_GRPC="+a[3], "SKEIN_ADMIN="+a[4], "SKEIN_GOSSIP="+a[5]),
	}
	edge.start()
	edge.await("STATUS=not ready: no ready router", "READY=1")
	for _, u := range units[1:] {
		u.start()
	}
	for _, u := range units {
		u.await("READY=1", "WATCHDOG=trigger")
		u.await("WATCHDOG=1", "STOPPING=1")
		reload := exec.CommandContext(t.Context(), "sh", "-c", u.script("ExecReload"))
		reload.Env = append(slices.Clone(u.env), "MAINPID="+strconv.Itoa(u.process.Cmd.Process.Pid))
		reload.Stderr = u.process.Output
		if err := reload.Start(); err != nil { // the socket overflows unless the test keeps reading
			t.Fatal(err)
		}
		u.await("RELOADING=1", "READY=1")
		u.await("READY=1", "STOPPING=1")
		if err := reload.Wait(); err != nil {
			t.Fatal(err)
		}
		u.process.Cmd.Process.Signal(syscall.SIGTERM)
		u.await("STOPPING=1", "READY=1")
		<-u.process.Exited

		u.start()
		u.await("READY=1", "STOPPING=1")
		u.process.Cmd.Process.Signal(syscall.SIGSEGV) // it takes the same way as a panic
		if !u.restarts() {
			t.Errorf("%s stays down after a crash", u.values("ExecStart"))
		}
		u.start("SKEIN_LOG_LEVEL=loud")
		if u.restarts() {
			t.Errorf("%s restarts with an invalid configuration", u.values("ExecStart"))
		}
	}
}
