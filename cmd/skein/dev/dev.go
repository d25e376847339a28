// Package dev runs a whole fleet in one process: one edge, one router and one
// presence instance, which talk over in-memory connections. Only the public
// port is open, unless flags enable the APIs.
package dev

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"time"

	"google.golang.org/grpc"

	"github.com/skein-mesh/skein/dashboard"
	"github.com/skein-mesh/skein/dashboard/settings"
	"github.com/skein-mesh/skein/pkg/cluster"
	"github.com/skein-mesh/skein/pkg/cluster/seeds"
	"github.com/skein-mesh/skein/pkg/descriptors"
	"github.com/skein-mesh/skein/pkg/lifecycle"
	"github.com/skein-mesh/skein/pkg/rpc"
	"github.com/skein-mesh/skein/pkg/telemetry"
	"github.com/skein-mesh/skein/pkg/version"
	"github.com/skein-mesh/skein/services/edge"
	"github.com/skein-mesh/skein/services/edge/report"
	"github.com/skein-mesh/skein/services/presence"
	"github.com/skein-mesh/skein/services/router"
	"github.com/skein-mesh/skein/web"
)

// Names of the three services.
const (
	edgeID     = "dev-edge"
	routerID   = "dev-router"
	presenceID = "dev-presence"
)

// serverID names the whole process in its telemetry.
const serverID = "dev"

// Run serves until ctx ends. It writes the banner to out when all services are ready.
func Run(ctx context.Context, cfg *Config, out, stderr io.Writer) error {
	return run(ctx, cfg, out, stderr, nil)
}

// services are those of the process.
type services struct {
	presence *presence.Presence
	router   *router.Router
	edge     *edge.Edge
}

// run also runs the component that reloads returns, unless that is nil.
func run(ctx context.Context, cfg *Config, out, stderr io.Writer, reloads func(*telemetry.Telemetry, services) (lifecycle.Component, error)) error {
	tel, err := telemetry.New(ctx, cfg.Config, telemetry.Identity{Service: "skein-dev", ID: serverID, Version: version.Version}, stderr)
	if err != nil {
		return err
	}
	security, err := cfg.security(tel)
	if err != nil {
		return err
	}
	n := network{security: security, calls: append(security.Client(), rpc.Traced(tel))}
	if err := n.listen(ctx, cfg); err != nil {
		return err
	}
	s, components, err := assemble(cfg, tel, &n)
	if err != nil {
		return err
	}
	if reloads != nil {
		reloader, err := reloads(tel, s)
		if err != nil {
			return err
		}
		components = append(components, reloader)
	}
	greet := lifecycle.Func(func(ctx context.Context) error {
		if ready(ctx, s.edge) {
			fmt.Fprint(out, banner(cfg, &n, os.Args[0]))
		}
		<-ctx.Done()
		return nil
	})
	if err := lifecycle.Run(ctx, append(components, greet)...); err != nil {
		return err
	}
	fmt.Fprintln(out, "Stopped.")
	return nil
}

// assemble puts the services together, in the order in which they start.
func assemble(cfg *Config, tel *telemetry.Telemetry, n *network) (services, []lifecycle.Component, error) {
	registry := cluster.NewRegistry()
	member := func(id string, role cluster.Role, address string) *cluster.Local {
		return registry.Member(cluster.Member{
			ID: id, Incarnation: cluster.NewIncarnation(), Role: role, State: cluster.StateJoining, Address: address, Version: version.Version,
		})
	}
	routers := member(routerID, cluster.RoleRouter, n.router.address)
	presences := member(presenceID, cluster.RolePresence, n.presence.address)
	p, err := presence.New(cfg.presence(), presence.Deps{Listener: n.presence.listener, Membership: presences, Dial: n.dial, Security: n.security, Telemetry: tel})
	if err != nil {
		return services{}, nil, err
	}
	r, err := router.New(cfg.router(), router.Deps{Listener: n.router.listener, HTTP: n.http, Membership: routers, Dial: n.dial, Security: n.security, Telemetry: tel})
	if err != nil {
		return services{}, nil, err
	}
	usage, err := report.Process()
	if err != nil {
		return services{}, nil, err
	}
	deps := edge.Deps{
		Clients: n.clients, Admin: n.admin, Dial: n.dial, Seeds: seeds.Static{routerID}, Usage: usage,
		Budget: descriptors.Available, Telemetry: tel,
	}
	page, pages, err := newPages(cfg, n, presences, tel)
	if err != nil {
		return services{}, nil, err
	}
	deps.Page = pages
	e, err := edge.New(cfg.edge(), deps)
	if err != nil {
		return services{}, nil, err
	}
	return services{p, r, e}, []lifecycle.Component{tel, presences, routers, p, r, e, page}, nil
}

// newPages returns the dashboard, and the handler for the pages on the public port. Other
// machines cannot use the dashboard, because it has no login here.
func newPages(cfg *Config, n *network, members cluster.Membership, tel *telemetry.Telemetry) (lifecycle.Component, http.Handler, error) {
	pages := http.NewServeMux()
	if cfg.Demo {
		pages.Handle("/", web.Handler(func() web.Info { return web.Info{Edge: edgeID, Version: version.Version} }))
	}
	if !n.local() {
		return lifecycle.Func(func(ctx context.Context) error { <-ctx.Done(); return nil }), pages, nil
	}
	memory := rpc.ListenMemory()
	proxy := dashboard.Proxy(memory)
	for _, path := range []string{"/dashboard", "/dashboard/", "/assets/"} {
		pages.Handle(path, proxy)
	}
	page, err := dashboard.New(settings.Dashboard{}, dashboard.Deps{
		Listener: memory, Fleet: dashboard.FleetOf(members, n.dial), Name: serverID, Demo: cfg.Demo, Hosts: cfg.AllowedHosts, Log: tel.Log,
	})
	return page, pages, err
}

// ready waits until the edge accepts clients. It returns false if ctx ended first.
func ready(ctx context.Context, e *edge.Edge) bool {
	tick := time.NewTicker(20 * time.Millisecond)
	defer tick.Stop()
	for e.Ready() != nil {
		select {
		case <-ctx.Done():
			return false
		case <-tick.C:
		}
	}
	return true
}

// network contains the TCP and in-memory listeners of the process.
type network struct {
	clients  net.Listener
	admin    net.Listener // nil for none
	http     net.Listener // nil for none
	router   port
	presence port
	security rpc.Security
	calls    []grpc.DialOption
}

// port is where one service listens.
type port struct {
	listener net.Listener
	address  string // for dialling, or the service's id if it is in memory
}

func (n *network) listen(ctx context.Context, cfg *Config) error {
	var err error
	if n.clients, err = cluster.Listen(ctx, "listen", cfg.Listen); err != nil {
		return err
	}
	if cfg.Admin != "" {
		if n.admin, err = cluster.Listen(ctx, "admin", cfg.Admin); err != nil {
			return err
		}
	}
	if cfg.HTTP != "" {
		if n.http, err = cluster.Listen(ctx, "http", cfg.HTTP); err != nil {
			return err
		}
	}
	if n.router, err = openOrMemory(ctx, "grpc", cfg.GRPC, routerID); err != nil {
		return err
	}
	n.presence, err = openOrMemory(ctx, "presence-grpc", cfg.PresenceGRPC, presenceID)
	return err
}

// local reports whether only this machine can reach the public port.
func (n *network) local() bool { return cluster.Loopback(n.clients.Addr().String()) }

func openOrMemory(ctx context.Context, flag, address, id string) (port, error) {
	if address == "" {
		return port{rpc.ListenMemory(), id}, nil
	}
	listener, err := cluster.Listen(ctx, flag, address)
	if err != nil {
		return port{}, err
	}
	reachable, err := cluster.Reachable(listener.Addr(), "")
	if err != nil {
		return port{}, fmt.Errorf("%s: %w", flag, err)
	}
	return port{listener, reachable}, nil
}

// dial connects to a service of this process, by its id or its address.
func (n *network) dial(address string) (*grpc.ClientConn, error) {
	for id, p := range map[string]port{routerID: n.router, presenceID: n.presence} {
		if address != id && address != p.address {
			continue
		}
		if memory, ok := p.listener.(rpc.Memory); ok {
			return memory.Client(n.calls...)
		}
		return rpc.Dial(p.address, n.calls...)
	}
	return nil, fmt.Errorf("nothing in this process listens at %q", address)
}
