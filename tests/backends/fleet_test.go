//go:build e2e

package backends

import (
	"fmt"
	"net"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/skein-mesh/skein/internal/apikey"
	"github.com/skein-mesh/skein/tests/process"
	"github.com/skein-mesh/skein/tests/redistest"
)

// fleet has routers with TLS, API keys and Redis, and the drivers that call them. Each process has its own loopback
// address, and the usual ports.
type fleet struct {
	t       *testing.T
	number  int64 // in its addresses and names
	dir     string
	key     string // of the drivers
	routers []*process.Process
	hosts   []string // that the drivers call
	name    string   // has the addresses of all hosts
	ca      string   // that the drivers trust
	drivers []*driver
	rounds  atomic.Int64 // of the traffic

	proxy          *process.Process // nil without one
	failureTimeout int              // in seconds; 0 leaves every default
}

// The last bytes of addresses. Routers begin at 1.
const (
	proxyHost  = 50
	edgeHost   = 60
	driverHost = 70
)

var fleets atomic.Int64

func (f *fleet) address(host int) string { return fmt.Sprintf("127.1.%d.%d", f.number, host) }

func program(name string) string { return filepath.Join(*release, "bin", name) }

// newFleet prepares routers without starting them.
func newFleet(t *testing.T, routers int) *fleet {
	t.Helper()
	f := &fleet{t: t, number: fleets.Add(1), dir: t.TempDir()}
	f.name, f.ca = fmt.Sprintf("routers.fleet%d.test", f.number), filepath.Join(f.dir, "ca.crt")
	f.certify(f.dir, "fleet")
	key, hash := apikey.Make()
	f.key = key
	config := fmt.Sprintf(`tls_cert: %[1]s/fleet.crt
tls_key: %[1]s/fleet.key
handler_calls: 1024
tls_ca: %[1]s/ca.crt
tls_server_name: skein.internal
api_keys: [{name: driver, sha256: %[2]q, scopes: [publish, subscribe], topics: ["order:*", "news:*"]}]
history_store: %[3]s
max_frame_size: 8MiB
max_fragmented_message_size: 8MiB
namespaces:
  - {topics: "order:*", join: open, push: relay, history: {size: 1000}}
  - {topics: "news:*", join: open, push: relay}
`, f.dir, hash, redistest.Start(t).Address())
	for i, c := range clients {
		config += fmt.Sprintf("  - {topics: \"%s:*\", join: open, push: handler, handler: %q, timeout: 30s}\n",
			c.name, c.scheme+f.handler(i))
	}
	write(t, filepath.Join(f.dir, "skein.yaml"), config)

	var addresses []string
	for i := range routers {
		addresses = append(addresses, f.address(i+1))
		f.hosts = append(f.hosts, fmt.Sprintf("router-%d.fleet%d.test", i+1, f.number))
		setAddresses(f.hosts[i], addresses[i])
	}
	setAddresses(f.name, addresses...)
	for i, address := range addresses {
		f.routers = append(f.routers, f.router(fmt.Sprint("router-", i+1), address))
	}
	return f
}

// certify creates a CA in a folder, and a certificate.
func (f *fleet) certify(dir, name string) {
	f.t.Helper()
	args := []string{"keys", "certs", name, "--san", "skein.internal", "--dir", dir}
	if out, err := exec.CommandContext(f.t.Context(), program("skein"), args...).CombinedOutput(); err != nil {
		f.t.Fatalf("%v\n%s", err, out)
	}
}

// trustAnotherCA lets the drivers trust only a new CA. It returns the folder with the certificate "proxy" of that CA.
func (f *fleet) trustAnotherCA() string {
	dir := f.t.TempDir()
	f.certify(dir, "proxy")
	f.ca = filepath.Join(dir, "ca.crt")
	return dir
}

func (f *fleet) router(id, address string) *process.Process {
	return process.New(f.t, id, program("skein-router"), address+":5001",
		"--config", filepath.Join(f.dir, "skein.yaml"), "--id", id,
		"--grpc", address+":5000", "--admin", address+":5001", "--http", address+":5002", "--gossip", address+":7946")
}

// grow starts the routers after the first. That one learns its seeds only now, because it would have waited for them.
func (f *fleet) grow() {
	for i, r := range f.routers {
		var seeds []string
		for other := range f.routers {
			if other != i {
				seeds = append(seeds, f.address(other+1)+":7946")
			}
		}
		r.With("SKEIN_JOIN=" + strings.Join(seeds, ","))
		if i > 0 {
			r.Start(f.t)
		}
	}
}

func (f *fleet) failureTimeoutVariable() string {
	if f.failureTimeout == 0 {
		return "SKEIN_FAILURE_TIMEOUT="
	}
	return fmt.Sprintf("SKEIN_FAILURE_TIMEOUT=%ds", f.failureTimeout)
}

// handler returns the address of the push handler of a client.
func (f *fleet) handler(client int) string { return f.address(driverHost+client) + ":50051" }

// startEdge returns the address for WebSockets.
func (f *fleet) startEdge() string {
	host := f.address(edgeHost)
	process.New(f.t, "edge", program("skein-edge"), host+":4001", "--config", filepath.Join(f.dir, "skein.yaml"),
		"--listen", host+":4000", "--admin", host+":4001", "--agent", host+":4002", "--routers", f.address(1)+":5000",
	).Start(f.t)
	return host + ":4000"
}

func (f *fleet) awaitPort(p *process.Process, address string) {
	f.t.Helper()
	process.Eventually(f.t, patience, p.ID+" listens at "+address, func() bool {
		p.Alive(f.t)
		conn, err := new(net.Dialer).DialContext(f.t.Context(), "tcp", address)
		if err == nil {
			conn.Close()
		}
		return err == nil
	})
}
