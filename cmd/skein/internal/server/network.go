package server

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net"
	"runtime"
	"slices"

	"google.golang.org/grpc"

	"github.com/skein-mesh/skein/internal/assembly"
	"github.com/skein-mesh/skein/internal/cluster"
	"github.com/skein-mesh/skein/internal/grpccall"
	"github.com/skein-mesh/skein/internal/hostcheck"
	"github.com/skein-mesh/skein/internal/pump"
	"github.com/skein-mesh/skein/internal/rpc"
)

// network contains the listeners of the process.
type network struct {
	clients                net.Listener
	admin, http, dashboard net.Listener // nil for none
	router, presence       *port
	options                []grpc.DialOption // for the connections within the process
}

// listen opens the ports of a plan.
func listen(ctx context.Context, process *assembly.Process, p *plan) (*network, error) {
	n := &network{options: []grpc.DialOption{rpc.Traced(process.Telemetry)}}
	var routerPort, presencePort net.Listener
	err := process.Listen(ctx, []assembly.Port{
		{For: assembly.Clients, Option: "listen", Address: p.Listen, Listener: &n.clients},
		{For: assembly.Monitors, Option: "admin", Address: p.Admin, Listener: &n.admin},
		{For: assembly.Callers, Option: "http", Address: p.HTTP, Listener: &n.http},
		{For: assembly.Callers, Option: "grpc", Address: p.GRPC, Listener: &routerPort},
		{For: assembly.Callers, Option: "presence-grpc", Address: p.PresenceGRPC, Listener: &presencePort},
		{For: assembly.Callers, Option: "dashboard", Address: p.dashboardAddress(), Listener: &n.dashboard},
	}...)
	if err != nil {
		return nil, err
	}

	if presencePort != nil { // presence stops last, when its callers have nothing left to learn
		presencePort = newAbruptListener(ctx, presencePort, 0)
	}
	if n.admin != nil {
		n.admin = newAbruptListener(ctx, n.admin, p.process().Patience)
	}

	n.router = newPort(p.id("router"), routerPort)
	n.presence = newPort(p.id("presence"), presencePort)
	return n, nil
}

// ownFiles estimates the descriptors that the process keeps open for itself.
func (p *plan) ownFiles() int {
	const (
		fixed    = 14 // the standard streams, the runtime and the ports
		database = 9  // the pool of the outbox, and its connection for notifications
	)
	// Each event loop has two descriptors, and by default there is one loop for every two CPUs.
	loops := cmp.Or(2*p.edge.Loops, runtime.GOMAXPROCS(0))
	if p.Database != "" {
		return fixed + loops + database
	}
	return fixed + loops
}

// local reports whether only this machine can reach the public port.
func (n *network) local() bool { return hostcheck.Loopback(n.clients.Addr().String()) }

// dial connects to a service of this process, by its id or its address.
func (n *network) dial(address string) (*grpc.ClientConn, error) {
	for _, p := range []*port{n.router, n.presence} {
		if address == p.id || address == p.address {
			return p.memory.Client(append(slices.Clip(n.options), p.bypass.DialOption())...)
		}
	}
	return nil, fmt.Errorf("nothing in this process listens at %q", address)
}

// addresses tells programs how to reach the process. Except for the URL, the keys are the options.
type addresses struct {
	Socket       string `json:"socket"` // for new Socket of phoenix.js
	Listen       string `json:"listen"`
	HTTP         string `json:"http,omitempty"`
	GRPC         string `json:"grpc,omitempty"`
	PresenceGRPC string `json:"presence_grpc,omitempty"`
	Admin        string `json:"admin,omitempty"`
	Dashboard    string `json:"dashboard,omitempty"`
}

func (n *network) addresses(p *plan) addresses {
	of := func(l net.Listener) string {
		if l == nil {
			return ""
		}
		return browsable(l.Addr())
	}

	scheme := "ws://"
	if p.edge.Public.Enabled() {
		scheme = "wss://"
	}
	return addresses{
		Socket: scheme + of(n.clients) + "/socket", Listen: of(n.clients), HTTP: of(n.http), GRPC: of(n.router.tcp),
		PresenceGRPC: of(n.presence.tcp), Admin: of(n.admin), Dashboard: of(n.dashboard),
	}
}

func (a addresses) json() string {
	text, _ := json.Marshal(a) //nolint:errchkjson // cannot fail for strings
	return string(text)
}

// port is the listener of a router or presence instance. It accepts backends over TCP, and
// [port.inner] accepts the other services of the process in memory. It marks their connections, so
// that the check of API keys lets their calls through; see [grpccall.MarkOwn].
type port struct {
	net.Listener
	id      string
	address string // in the list of members; the id if there is no TCP port
	memory  rpc.Memory
	bypass  pump.Bypass
	tcp     net.Listener // nil for none
}

func newPort(id string, tcp net.Listener) *port {
	p := &port{Listener: tcp, id: id, address: id, memory: rpc.ListenMemory(), tcp: tcp}
	if tcp == nil {
		p.Listener = rpc.ListenMemory() // nothing connects to it
		return p
	}

	var err error
	p.address, err = cluster.Reachable(tcp.Addr(), "")
	if err != nil { // a host without a private network
		p.address = browsable(tcp.Addr())
	}
	return p
}

// inner returns the listener for the other services.
func (p *port) inner() net.Listener {
	return ownListener{p.bypass.Listen(p.memory)}
}

type ownListener struct{ net.Listener }

// Accept implements [net.Listener].
func (l ownListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return grpccall.MarkOwn(conn), nil
}
