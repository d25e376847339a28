package server

import (
	"context"
	"encoding/json"
	"fmt"
	"net"

	"google.golang.org/grpc"

	"github.com/skein-mesh/skein/internal/grpccall"
	"github.com/skein-mesh/skein/pkg/cluster"
	"github.com/skein-mesh/skein/pkg/rpc"
)

// network contains the listeners of the process.
type network struct {
	clients                net.Listener
	admin, http, dashboard net.Listener // nil for none
	router, presence       *port
	traced                 grpc.DialOption
	opened                 []net.Listener
}

func (n *network) listen(ctx context.Context, p *plan) error {
	var err error
	n.clients, err = cluster.ListenForClients(ctx, "listen", p.Listen)
	if err != nil {
		return err
	}
	n.opened = append(n.opened, n.clients)
	var routerPort, presencePort net.Listener
	for _, l := range []struct {
		to              *net.Listener
		option, address string
	}{
		{&n.admin, "admin", p.Admin},
		{&n.http, "http", p.HTTP},
		{&routerPort, "grpc", p.GRPC},
		{&presencePort, "presence-grpc", p.PresenceGRPC},
		{&n.dashboard, "dashboard", p.dashboardAddress()},
	} {
		if l.address == "" {
			continue
		}
		*l.to, err = cluster.Listen(ctx, l.option, l.address)
		if err != nil {
			return err
		}
		n.opened = append(n.opened, *l.to)
	}
	if presencePort != nil { // presence stops last, when its callers have nothing left to learn
		presencePort = newAbruptListener(ctx, presencePort, 0)
	}
	if n.admin != nil {
		n.admin = newAbruptListener(ctx, n.admin, p.process().Patience)
	}
	n.router, n.presence = newPort(p.id("router"), routerPort, p.production), newPort(p.id("presence"), presencePort, p.production)
	return nil
}

// close releases the ports after a failed start. Otherwise, the services close them.
func (n *network) close() {
	for _, l := range n.opened {
		_ = l.Close() // it has no connections yet
	}
}

// local reports whether only this machine can reach the public port.
func (n *network) local() bool { return cluster.Loopback(n.clients.Addr().String()) }

// dial connects to a service of this process, by its id or its address.
func (n *network) dial(address string) (*grpc.ClientConn, error) {
	for _, p := range []*port{n.router, n.presence} {
		if address == p.id || address == p.address {
			return p.memory.Client(n.traced)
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
// [port.inner] accepts the other services of the process in memory. Both mark their connections, so
// that the gate can tell them apart.
type port struct {
	net.Listener
	id      string
	address string // in the list of members; the id if there is no TCP port
	memory  rpc.Memory
	tcp     net.Listener // nil for none
}

// newPort returns a port. If it is guarded, callers over TCP cannot act as services without a certificate.
func newPort(id string, tcp net.Listener, guarded bool) *port {
	p := &port{Listener: tcp, id: id, address: id, memory: rpc.ListenMemory(), tcp: tcp}
	if tcp == nil {
		p.Listener = rpc.ListenMemory() // nothing connects to it
		return p
	}
	if guarded {
		p.Listener = markingListener{tcp, grpccall.MarkBackend}
	}
	var err error
	p.address, err = cluster.Reachable(tcp.Addr(), "")
	if err != nil { // a host without a private network
		p.address = browsable(tcp.Addr())
	}
	return p
}

// inner returns the listener for the other services.
func (p *port) inner() net.Listener { return markingListener{p.memory, grpccall.MarkOwn} }

type markingListener struct {
	net.Listener
	mark func(net.Conn) net.Conn
}

// Accept implements [net.Listener].
func (l markingListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return l.mark(conn), nil
}
