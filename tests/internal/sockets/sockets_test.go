//go:build bench && linux

package sockets

import (
	"bytes"
	"errors"
	"flag"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/skein-mesh/skein/tests/process"
	"github.com/skein-mesh/skein/tests/wsclient"
)

var count = flag.Int("sockets", 100_000, "number of sockets")

const (
	patience = 10 * time.Minute // for one step, because the CPU is emulated
	workers  = 32               // serve all sockets in turn; the kernel keeps their few messages meanwhile

	// socketsPerAddress keeps the search for a free port short.
	socketsPerAddress = 5000

	namespaces = `--namespaces=[{topics: "news", join: open, push: deny, history: {size: 100}}]`
	join       = `["1","1","news","phx_join",{"_skein":{"since":null}}]`
)

// router is a process with its addresses.
type router struct {
	*process.Process

	grpc, http string
}

// startFleet starts an edge and a router, and prepares a second router.
func startFleet(t *testing.T) (edge *process.Process, listen string, routers [2]router) {
	t.Helper()
	a, gossip := process.Addresses(t, 2), process.Addresses(t, 2)
	for i := range routers {
		id, own := fmt.Sprint("router-", i), process.Addresses(t, 3)
		p := process.New(t, id, process.Built(t, "skein-router"), own[0],
			"--id", id, "--admin", own[0], "--grpc", own[1], "--http", own[2],
			"--gossip", gossip[i], "--join", strings.Join(gossip, ","),
			"--fleet-auth=none", "--failure-timeout=20s", process.OpenAPI, namespaces)
		routers[i] = router{p, own[1], own[2]}
	}

	edge = process.New(t, "edge", process.Built(t, "skein-edge"), a[0],
		"--id=edge", "--admin", a[0], "--listen", a[1], "--agent=", "--routers", routers[0].grpc+","+routers[1].grpc,
		"--idle-timeout=24h", "--drain-wait=10m", "--failure-timeout=20s", namespaces)

	start(t, routers[0].Process)
	start(t, edge)
	return edge, a[1], routers
}

func start(t *testing.T, p *process.Process) {
	t.Helper()
	p.Launch(t)
	await(t, p.ID+" is ready", func() bool {
		p.Alive(t)
		_, err := fetch(http.Get("http://" + p.Admin + "/readyz"))
		return err == nil
	})
}

// stop sends SIGTERM, calls meanwhile, and waits for the exit.
func stop(t *testing.T, p *process.Process, meanwhile func()) {
	t.Helper()
	if err := p.Cmd.Process.Signal(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	meanwhile()

	select {
	case <-p.Exited:
	case <-time.After(patience):
		t.Fatalf("%s still runs", p.ID)
	}
	if code := p.Cmd.ProcessState.ExitCode(); code != 0 {
		t.Errorf("%s exited with %d, want 0", p.ID, code)
	}
}

func await(t *testing.T, what string, holds func() bool) {
	t.Helper()
	for began := time.Now(); !holds(); <-time.After(time.Second) {
		if time.Since(began) > patience {
			t.Fatalf("timeout: %s", what)
		}
	}
}

func fetch(response *http.Response, err error) ([]byte, error) {
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()

	body, err := io.ReadAll(response.Body)
	if err == nil && response.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s: %s", response.Status, body)
	}
	return body, err
}

func (r router) publish(t *testing.T, number int) {
	t.Helper()
	body := fmt.Sprintf(`{"topic":"news","event":"item","payload":{"number":%d},"idempotency_key":"%[1]d"}`, number)
	await(t, "a publish", func() bool {
		_, err := fetch(http.Post("http://"+r.http+"/v1/publish", "application/json", strings.NewReader(body)))
		if err != nil {
			t.Logf("publish %d: %v", number, err)
		}
		return err == nil
	})
}

// memory is in bytes.
type memory struct{ heap, resident, kernel int }

func measure(t *testing.T, edge *process.Process) memory {
	t.Helper()
	number := func(name string) func([]byte, error) int {
		return func(text []byte, err error) int {
			match := regexp.MustCompile(name + `\s+(\d+)`).FindSubmatch(text)
			if err != nil || match == nil {
				t.Fatalf("found no %s: %v", name, err)
			}
			n, _ := strconv.Atoi(string(match[1]))
			return n
		}
	}

	return memory{
		resident: number("VmRSS:")(os.ReadFile(fmt.Sprintf("/proc/%d/status", edge.Cmd.Process.Pid))) << 10,
		heap:     number("# HeapAlloc =")(fetch(http.Get("http://" + edge.Admin + "/debug/pprof/heap?gc=1&debug=1"))),
		kernel:   number("Slab:")(os.ReadFile("/proc/meminfo")) << 10,
	}
}

// crowd has a socket for each client.
type crowd []*wsclient.Conn

// each calls do for all clients, logs the step, and returns for how many it failed.
func (c crowd) each(t *testing.T, step string, do func(i int) error) (failed int64) {
	t.Helper()
	var next, failures atomic.Int64
	var running sync.WaitGroup
	began := time.Now()
	for range workers {
		running.Go(func() {
			for i := int(next.Add(1)) - 1; i < len(c); i = int(next.Add(1)) - 1 {
				if err := do(i); err != nil && failures.Add(1) <= 3 {
					t.Errorf("%s: client %d: %v", step, i, err)
				}
			}
		})
	}

	running.Wait()
	t.Logf("%s: %d of %d failed, after %s", step, failures.Load(), len(c), time.Since(began).Round(time.Second))
	return failures.Load()
}

func (c crowd) connect(i int, address string) error {
	dialer := net.Dialer{KeepAlive: -1, Timeout: patience}
	dialer.LocalAddr = &net.TCPAddr{IP: net.IPv4(127, 1, 0, byte(1+i/socketsPerAddress))}
	tcp, err := dialer.Dial("tcp", address)
	if err != nil {
		return err
	}

	conn, response, err := wsclient.UpgradeOver(tcp, address, wsclient.Path, nil)
	if conn == nil {
		return fmt.Errorf("upgrade with status %d: %w", response.Status, err)
	}
	c[i] = conn
	if err := conn.Text(join); err != nil {
		return err
	}
	return c.expect(i, `"status":"ok"`, time.Now().Add(patience))
}

// expect reads the next frame, so a phx_error or a repetition fails like a loss.
func (c crowd) expect(i int, want string, deadline time.Time) error {
	if err := c[i].SetReadDeadline(deadline); err != nil {
		return err
	}

	_, got, err := c[i].Read()
	if err == nil && !bytes.Contains(got, []byte(want)) {
		return fmt.Errorf("got %s, want %s", got, want)
	}
	return err
}

// receive returns for how many clients a broadcast is lost.
func (c crowd) receive(t *testing.T, number int) int64 {
	t.Helper()
	want, deadline := fmt.Sprintf(`{"number":%d}`, number), time.Now().Add(patience)
	return c.each(t, fmt.Sprint("broadcast ", number), func(i int) error { return c.expect(i, want, deadline) })
}

func (c crowd) confirmMove(i int) error {
	defer c[i].Close()
	if err := c[i].SetReadDeadline(time.Now().Add(patience)); err != nil {
		return err
	}

	_, got, err := c[i].Read()
	if !errors.Is(err, wsclient.ClosedError{Code: 1012}) {
		return fmt.Errorf("got %q and %w, want the close code 1012", got, err)
	}
	return c[i].Send(wsclient.Close, nil)
}

// TestSockets joins one topic with a history on every socket. It broadcasts before and during a restart of the router,
// for which a second router takes over, and then drains the edge.
func TestSockets(t *testing.T) {
	edge, address, routers := startFleet(t)
	clients, empty := make(crowd, *count), measure(t, edge)
	if failed := clients.each(t, "connect", func(i int) error { return clients.connect(i, address) }); failed > 0 {
		return
	}

	routers[0].publish(t, 1)
	lost := clients.receive(t, 1)
	full := measure(t, edge)
	t.Logf("bytes for each socket: %d of live heap, %d resident, and %d in the kernel for one end",
		(full.heap-empty.heap) / *count, (full.resident-empty.resident) / *count,
		(full.kernel-empty.kernel)/2 / *count)

	for i, leaving := range routers {
		successor := routers[1-i]
		start(t, successor.Process)
		stop(t, leaving.Process, func() { successor.publish(t, 2+i) })
		lost += clients.receive(t, 2+i)
	}

	stop(t, edge, func() { clients.each(t, "drain", clients.confirmMove) })
	t.Logf("%d sockets have lost %d of %d messages", *count, lost, 3**count)
}
