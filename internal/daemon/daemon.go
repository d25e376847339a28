// Package daemon is a process that takes part in gossip: a router or a presence instance.
package daemon

import (
	"context"
	"fmt"
	"io"
	"net"

	"github.com/skein-mesh/skein/internal/assembly"
	"github.com/skein-mesh/skein/internal/cluster"
	"github.com/skein-mesh/skein/internal/cluster/serf"
	"github.com/skein-mesh/skein/internal/descriptors"
	"github.com/skein-mesh/skein/internal/rpc"
	"github.com/skein-mesh/skein/internal/telemetry"
	"github.com/skein-mesh/skein/pkg/lifecycle"
	"github.com/skein-mesh/skein/pkg/version"
)

// Daemon is a process with open ports that does not run a service yet.
type Daemon struct {
	Services  net.Listener         // for gRPC
	Limiter   *descriptors.Limiter // limits the connections of this process
	Members   *serf.Serf
	Telemetry *telemetry.Telemetry
	Security  rpc.Security

	process *assembly.Process
	admin   net.Listener
	gossip  string
}

// Service is the service that a daemon runs.
type Service interface {
	lifecycle.Component
	// Ready returns the reason why the service cannot process requests now, or nil.
	Ready() error
}

// New opens the ports of a process. name is the name of the program, for telemetry. cfg
// must be valid. If its id is empty, New generates one.
func New(ctx context.Context, cfg Config, role cluster.Role, name string, stderr io.Writer) (*Daemon, error) {
	options := assembly.Options{Name: name, ID: cfg.ID, Telemetry: cfg.Config, Security: cfg.security()}
	p, err := assembly.New(ctx, options, stderr)
	if err != nil {
		return nil, err
	}
	tel, security := p.Telemetry, p.Security

	var services, admin net.Listener
	err = p.Listen(ctx,
		assembly.Port{For: assembly.Callers, Option: "grpc", Address: cfg.GRPC, Listener: &services},
		assembly.Port{For: assembly.Monitors, Option: "admin", Address: cfg.Admin, Listener: &admin},
	)
	if err != nil {
		return nil, err
	}

	tracker, err := chooseAddresses(ctx, &cfg, services.Addr(), tel.Log)
	if err != nil {
		return nil, err
	}
	if tracker != nil {
		services = tracker.Listen(services)
	}
	address, err := cluster.Reachable(services.Addr(), cfg.GRPCAdvertise)
	if err != nil {
		return nil, fmt.Errorf("grpc-advertise: %w", err)
	}

	members, err := serf.New(serf.Config{
		Settings: cfg.Settings,
		Self: cluster.Member{
			ID: p.ID, Incarnation: cluster.NewIncarnation(), Role: role,
			State: cluster.StateJoining, Address: address, Version: version.Version,
		},
		Log: tel.Log, Meter: tel.Meter, Refusals: security.Refusals(), Tracker: tracker,
		EdgesHaveKey: !cfg.Enabled() && cfg.Auth != "",
	})
	if err != nil {
		return nil, err
	}

	return &Daemon{
		Services: services, Limiter: p.Limiter, Members: members, Telemetry: tel, Security: security,
		process: p, admin: admin, gossip: cfg.Gossip,
	}, nil
}

// Listen opens the port of a further option, whose connections the limiter counts. It returns nil for an empty address.
func (d *Daemon) Listen(ctx context.Context, option, address string) (net.Listener, error) {
	var listener net.Listener
	err := d.process.Listen(ctx, assembly.Port{For: assembly.Callers, Option: option, Address: address, Listener: &listener})
	return listener, err
}

// Run runs s until ctx ends. It starts telemetry, gossip and the admin port before s, and
// stops them after s.
func (d *Daemon) Run(ctx context.Context, s Service) error {
	d.Telemetry.Log.InfoContext(ctx, "starting", "version", version.Version,
		"grpc", d.Members.Self().Address, "gossip", d.gossip, "admin", d.admin.Addr().String())
	held := holdMembers(d.Members.Members, d.Telemetry)
	return d.process.Run(ctx, d.Members, held, d.Telemetry.Admin(d.admin, s.Ready), s)
}

// With returns a service that also runs further components. They start after s, and stop before it.
func With(s Service, further ...lifecycle.Component) Service { return extended{s, further} }

type extended struct {
	Service

	further []lifecycle.Component
}

// Run implements [lifecycle.Component].
func (e extended) Run(ctx context.Context) error {
	return lifecycle.Run(ctx, append([]lifecycle.Component{e.Service}, e.further...)...)
}
