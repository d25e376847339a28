//go:build e2e

package backends

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/skein-mesh/skein/tests/process"
)

// patience outlasts the 30 s for which the clients retry, even on a busy machine.
const patience = 3 * process.Patience

// client has the scheme of a driver's handler, and the command that starts it in the folder of the compiled drivers.
type client struct{ name, scheme, command string }

var clients = []client{
	{"go", "", `exec ./goclient`},
	{"node", "", `exec node "$DRIVERS/node.mjs" "$RELEASE/clients/node"`},
	{"http", "http://", `exec node "$DRIVERS/http.mjs"`},
	{"python", "", `cd python && PYTHONPATH=. exec "$DRIVERS/../../../.ci/tool" python3 -B "$DRIVERS/python.py"`},
	{"java", "", `cd java && exec java -XX:TieredStopAtLevel=1 -XX:+UseSerialGC -cp orders.jar Driver`},
	{"package", "", packageDriver + "sync"},
	// As in Compose, one name has the addresses of all routers.
	{"asyncio", "", `SKEIN_URLS= SKEIN_ROUTER=$SKEIN_TARGET ` + packageDriver + "asyncio"},
}

// driver is the process of one client, and what it has reported.
type driver struct {
	name    string
	input   io.Writer
	process *os.Process

	mu         sync.Mutex // guards the fields below
	sent       int
	outcomes   map[string]string // of publishes by id: "" for success, or the status and text
	received   map[string]int    // how often the subscription has received each id
	subscribed int               // 1, and one more for each gap that the subscription has reported
	ended      string            // why the subscription has given up
	exited     bool
}

// startDrivers starts one driver for each client.
func (f *fleet) startDrivers() {
	for i := range clients {
		f.drivers = append(f.drivers, f.startDriver(i, f.hosts))
	}
}

// startDriver starts the driver of one client, with further variables.
func (f *fleet) startDriver(client int, hosts []string, env ...string) *driver {
	var routers, urls []string
	for _, host := range hosts {
		routers, urls = append(routers, host+":5000"), append(urls, "https://"+host+":5002")
	}
	env = append([]string{
		"SKEIN_ROUTERS=" + strings.Join(routers, ","), "SKEIN_URLS=" + strings.Join(urls, ","),
		"SKEIN_ROUTER=" + strings.Join(routers, ","), "SKEIN_TLS_SERVER_NAME=skein.internal",
		"SKEIN_TARGET=dns:///" + f.name + ":5000", "SKEIN_TLS_CA=" + f.ca, "SKEIN_API_KEY=" + f.key,
		"SKEIN_HANDLER=" + f.handler(client), "RELEASE=" + *release,
		"DRIVERS=" + filepath.Join(process.Root(), "tests/backends/drivers"),
		"NO_PROXY=.test", "no_proxy=.test", "grpc_proxy=", "https_proxy=", "http_proxy=",
		f.failureTimeoutVariable(),
	}, env...)
	name, command := clients[client].name, clients[client].command
	t, problems := f.t, &process.Output{}
	cmd := exec.CommandContext(t.Context(), "bash", "-c", command)
	cmd.Dir, cmd.Env, cmd.Stderr, cmd.WaitDelay = built(), append(os.Environ(), env...), problems, time.Second
	input, err := cmd.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	output, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		cmd.Wait()
		if t.Failed() && problems.String() != "" {
			t.Logf("output of the driver %s:\n%s", name, problems.Tail(20))
		}
	})
	d := &driver{
		name: name, input: input, process: cmd.Process, outcomes: map[string]string{}, received: map[string]int{},
	}
	go func() {
		for lines := bufio.NewScanner(output); lines.Scan(); {
			d.record(lines.Text())
		}
		d.record("exited")
	}()
	return d
}

func (d *driver) record(line string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	kind, rest, _ := strings.Cut(line, " ")
	switch id, problem, _ := strings.Cut(rest, " "); kind {
	case "ok", "failed":
		d.outcomes[id] = problem
	case "message":
		d.received[id]++
	case "subscribed":
		d.subscribed++
	case "ended":
		d.ended = rest
	case "exited":
		d.exited = true
	}
}

// publish begins a publish, and returns its id.
func (d *driver) publish(topic string, bytes int) string {
	d.mu.Lock()
	d.sent++
	id := fmt.Sprint(d.name, "-", d.sent)
	d.mu.Unlock()
	fmt.Fprintln(d.input, id, bytes, topic) // if the driver has crashed, its outcome is missed later
	return id
}

// await reports whether a condition about the fields of d becomes true.
func (d *driver) await(within time.Duration, condition func() bool) bool {
	ticker := time.NewTicker(20 * time.Millisecond)
	defer ticker.Stop()
	for end := time.Now().Add(within); ; <-ticker.C {
		d.mu.Lock()
		met, exited := condition(), d.exited
		d.mu.Unlock()
		if met || exited || !time.Now().Before(end) {
			return met
		}
	}
}

// outcome waits for the end of a publish, and returns its status and text, or "" if it has succeeded.
func (d *driver) outcome(id string) string {
	problem := "no result"
	d.await(patience, func() bool {
		outcome, ended := d.outcomes[id]
		if ended {
			problem = outcome
		}
		return ended
	})
	return problem
}
