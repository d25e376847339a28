//go:build e2e

package e2e

import (
	"io"
	"net/http"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/skein-mesh/skein/tests/process"
)

// brokenLogs returns files that accept no log lines.
func brokenLogs() map[string]func(*testing.T) *os.File {
	pipe := func(t *testing.T) (r, w *os.File) {
		r, w, err := os.Pipe()
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _, _ = r.Close(), w.Close() })
		return r, w
	}
	return map[string]func(*testing.T) *os.File{
		"stalled pipe": func(t *testing.T) *os.File {
			_, w := pipe(t)
			raw, err := w.SyscallConn()
			if err != nil {
				t.Fatal(err)
			}
			_ = raw.Write(func(fd uintptr) bool { // it does not block until a process receives it
				for err == nil {
					_, err = syscall.Write(int(fd), []byte(strings.Repeat("\n", 4096)))
				}
				return true
			})
			return w
		},
		"closed pipe": func(t *testing.T) *os.File {
			r, w := pipe(t)
			_ = r.Close()
			return w
		},
		"full disk": func(t *testing.T) *os.File {
			full, err := os.OpenFile("/dev/full", os.O_WRONLY, 0)
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { _ = full.Close() })
			return full
		},
	}
}

// launchWithLog starts a program whose stdout and stderr are log.
func launchWithLog(t *testing.T, log *os.File, binary, admin string, args ...string) *process.Process {
	t.Helper()
	p := newProcess(t, binary, binary, admin)
	cmd, exited := exec.Command(process.Built(t, binary), args...), make(chan struct{})
	cmd.Stdout, cmd.Stderr, cmd.SysProcAttr = log, log, &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	p.Cmd, p.Exited = cmd, exited
	go func() { _ = cmd.Wait(); close(exited) }()
	return p
}

// adminPage returns the body of a page of an admin port, or "" if it does not respond.
func adminPage(p *process.Process, path string) string {
	response, err := http.Get("http://" + p.Admin + path)
	if err != nil {
		return ""
	}
	defer response.Body.Close()
	body, _ := io.ReadAll(response.Body)
	return string(body)
}

func TestBrokenLogHarmsNoProcess(t *testing.T) {
	t.Parallel()
	const namespaces = `--namespaces=[{topics: "room:*", join: open, push: relay}]`
	for name, open := range brokenLogs() {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			log, a := open(t), process.Addresses(t, 10)
			r := launchWithLog(t, log, "skein-router", a[2], append(member("router-1", a[:3], a[1:2]), namespaces)...)
			p := launchWithLog(t, log, "skein-presence", a[5], append(member("presence-1", a[3:6], a[1:2]), "--dashboard=")...)
			e := launchWithLog(t, log, "skein-edge", a[7], "--id=edge-a", "--listen", a[6], "--admin", a[7], "--agent=", "--routers", a[0], "--drain-delay=0s", "--loops=1", namespaces)
			dev := launchWithLog(t, log, "skein", a[8], "dev", "--listen", a[8], "--log-level=info", namespaces)
			all := []*process.Process{dev, e, p, r}
			for _, program := range all {
				program.AwaitReady(t)
			}
			for _, listen := range []string{a[6], a[8]} {
				c := dial(t, listen)
				for _, join := range [][2]string{{"typo:1", `"error"`}, {"room:1", `"ok"`}} { // the edge logs the first one
					if err := c.Text(`["1","1","` + join[0] + `","phx_join",{}]`); err != nil {
						t.Fatal(err)
					}
					if _, reply, err := c.Read(); err != nil || !strings.Contains(string(reply), join[1]) {
						t.Fatalf("join %s: %s, %v", join[0], reply, err)
					}
				}
				_ = c.Close()
			}
			f := &fleet{routers: []*router{{Process: r, grpc: a[0]}}, presence: &presence{p, a[3]}}
			process.Eventually(t, time.Minute, "doctor reports the log of each service", func() bool {
				stdout, _, _ := run(t, "skein", f.at("doctor", "--for=0s")...)
				return strings.Count(stdout, "log-incomplete") == 3
			})
			if failed := regexp.MustCompile(`skein_log_dropped_total{reason="write_failed"} [1-9]`); failed.MatchString(adminPage(e, "/metrics")) == (name == "stalled pipe") {
				t.Error("skein_log_dropped_total is wrong")
			}
			for _, program := range all {
				program.Stop(t)
			}
			wrong := launchWithLog(t, log, "skein-edge", "", "--loops=-1")
			if code := wrong.Signal(t, 0); code != 2 {
				t.Errorf("an invalid option ends the edge with %d", code)
			}
		})
	}
}
