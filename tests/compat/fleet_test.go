//go:build e2e

package compat

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/skein-mesh/skein/tests/process"
)

// current returns the folder with the programs under test.
func current(t *testing.T) string {
	t.Helper()
	return filepath.Dir(process.Built(t, "skein"))
}

// fleet is two routers, a presence instance and two edges.
type fleet struct {
	processes           []*process.Process // in the order of an upgrade
	grpc, http, clients []string           // addresses of the routers and the edges
	presence, dashboard string             // addresses of the presence instance
	file                string             // with the configuration of all processes
	apiKey              string             // of backends; empty if the API is open
}

// startFleet starts the programs of a folder with one configuration file.
func startFleet(t *testing.T, programs, config string, edgeFlags ...string) *fleet {
	t.Helper()
	file := configFile(t, config)
	address := func() string { return process.Addresses(t, 1)[0] }
	f := &fleet{grpc: process.Addresses(t, 2), http: process.Addresses(t, 2), clients: process.Addresses(t, 2), dashboard: address()}
	f.file, f.presence = file, address()
	gossip := process.Addresses(t, 2)
	for i := range gossip {
		f.launch(t, programs, "router", "--grpc", f.grpc[i], "--http", f.http[i], "--gossip", gossip[i], "--join", gossip[1-i],
			"--handler-calls", "64")
	}
	f.launch(t, programs, "presence", "--grpc", f.presence, "--gossip", address(), "--join", strings.Join(gossip, ","),
		"--dashboard", f.dashboard)
	for _, listen := range f.clients {
		f.launchEdge(t, programs, listen, edgeFlags...)
	}
	for _, p := range f.processes {
		p.AwaitReady(t)
	}
	return f
}

func (f *fleet) launch(t *testing.T, programs, service string, args ...string) *process.Process {
	t.Helper()
	id, admin := fmt.Sprintf("%s-%d", service, len(f.processes)), process.Addresses(t, 1)[0]
	args = append(args, "--id", id, "--admin", admin, "--config", f.file)

	p := process.New(t, id, programs+"/skein-"+service, admin, args...)
	p.Launch(t)
	f.processes = append(f.processes, p)
	return p
}

func (f *fleet) launchEdge(t *testing.T, programs, listen string, flags ...string) *process.Process {
	t.Helper()
	return f.launch(t, programs, "edge", slices.Concat(flags, []string{
		"--listen", listen, "--agent", process.Addresses(t, 1)[0], "--routers", strings.Join(f.grpc, ","),
		"--drain-delay", "100ms", "--drain-spread", "500ms",
	})...)
}

// starting limits the servers that start at once. Dozens would stall this process, and with it the applications that
// it serves, for longer than a router waits for a connection.
var starting = make(chan struct{}, 3)

// startDev starts skein dev, and returns its addresses for clients and for the HTTP API.
func startDev(t *testing.T, programs, config string) (clients, api string) {
	t.Helper()
	starting <- struct{}{}
	defer func() { <-starting }()
	a := process.Addresses(t, 3)
	process.New(t, "dev", programs+"/skein", a[0], "dev", "--config", configFile(t, config), "--admin", a[0], "--listen", a[1], "--http", a[2],
		"--grpc", "", "--presence-grpc", "").Start(t)
	return a[1], a[2]
}

// server is skein serve, with the address of its gRPC API.
type server struct {
	*process.Process

	grpc string
}

// newServer prepares skein serve without starting it.
func newServer(t *testing.T, config string, flags ...string) *server {
	t.Helper()
	a := process.Addresses(t, 6)
	args := []string{
		"serve", "--config", configFile(t, config), "--grpc", a[0], "--admin", a[1], "--listen", a[2], "--http", a[3],
		"--dashboard", a[4], "--presence-grpc", a[5],
	}
	return &server{process.New(t, "serve", current(t)+"/skein", a[1], append(args, flags...)...), a[0]}
}

func configFile(t *testing.T, config string) string {
	t.Helper()
	file := filepath.Join(t.TempDir(), "skein.yaml")
	if err := os.WriteFile(file, []byte(config), 0o600); err != nil {
		t.Fatal(err)
	}
	return file
}

func (f *fleet) stop(t *testing.T) {
	t.Helper()
	for _, p := range slices.Backward(f.processes) {
		p.Stop(t)
	}
}

// run runs a program and returns its output.
func run(t *testing.T, program string, args ...string) string {
	t.Helper()
	var stderr strings.Builder
	cmd := exec.CommandContext(t.Context(), program, args...)
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s %q: %v\n%s%s", program, args, err, out, &stderr)
	}
	return strings.TrimSpace(string(out))
}

// call sends an HTTP request to an address with a path.
func call(t *testing.T, method, target, body string) (status int, response string) {
	t.Helper()
	request, err := http.NewRequestWithContext(t.Context(), method, "http://"+target, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	resp, err := http.DefaultTransport.RoundTrip(request)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	return resp.StatusCode, string(text)
}

func read(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}
