// Package presence assembles a presence instance. An instance tracks the users who are
// online in its share of the topics, and collects the load reports of all edges. One
// instance is elected to plan the rebalancing of the fleet.
//
// # Data flow
//
// Each edge sends its load to every instance every second (package server). The instance
// stores the last report of each edge for the time of a lease (package balance).
//
// Rendezvous hashing assigns each topic to one instance, its owner. An edge reports its
// online users of a topic to the owner, and the owner sends them to the other edges
// (package store). Backends can call any instance, which forwards the request to the
// owner.
//
// Gossip lists the instances. The ready instance with the lowest id is the planner
// (package balance). It sends its hints to the edges in the responses to their
// reports. The overrides of operators are part of all reports and responses, so the edges
// store them (package overrides).
//
// Instances share no storage. A new instance has the load of the fleet after one second.
// It has the online users of its topics two seconds after the first edge connected.
//
// # Overload
//
// The number and the size of the load reports are limited. A slow watcher of the fleet
// skips intermediate states and does not delay others. If an edge or a backend reads the
// changes of online users too slowly, the instance closes the stream. The next stream
// starts with the complete state.
//
// # Kubernetes
//
// [Kubernetes] has the settings for writing the deletion costs of pods. The writer is package costs. Only
// skein-presence imports it, because the Kubernetes client takes long to compile.
package presence

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/health"
	healthv1 "google.golang.org/grpc/health/grpc_health_v1"

	"github.com/skein-mesh/skein/internal/bridge"
	"github.com/skein-mesh/skein/internal/cluster"
	"github.com/skein-mesh/skein/internal/conf"
	"github.com/skein-mesh/skein/internal/failure"
	"github.com/skein-mesh/skein/internal/grpccall"
	"github.com/skein-mesh/skein/internal/node"
	"github.com/skein-mesh/skein/internal/proc"
	meshrpc "github.com/skein-mesh/skein/internal/rpc"
	"github.com/skein-mesh/skein/internal/solo"
	"github.com/skein-mesh/skein/internal/telemetry"
	"github.com/skein-mesh/skein/pkg/lifecycle"
	fleetv1 "github.com/skein-mesh/skein/proto/gen/skein/fleet/v1"
	"github.com/skein-mesh/skein/services/presence/balance"
	"github.com/skein-mesh/skein/services/presence/internal/server"
)

// Deps are the dependencies of an instance.
type Deps struct {
	Listener   net.Listener // for the gRPC services
	Membership cluster.Membership
	Joined     func() bool                                    // reports whether gossip reached a seed address; nil if there are no seeds
	Dial       func(address string) (*grpc.ClientConn, error) // connects to another instance or a router; nil dials its address
	Security   meshrpc.Security                               // for the gRPC services and the default of Dial
	Register   func(grpc.ServiceRegistrar)                    // adds services about the process; may be nil
	Telemetry  *telemetry.Telemetry
	Solo       *solo.Process // nil unless all services are in this process

	// Discovery sends the weights of the edges to load balancers. It is nil in programs
	// without the xDS protocol.
	Discovery Discovery

	// DeletionCosts creates the component that writes the deletion costs of the edges'
	// pods. It is nil in programs without the Kubernetes client.
	DeletionCosts NewCosts
}

// Discovery sends the weights of the edges to load balancers; see package xds.
type Discovery interface {
	Register(grpc.ServiceRegistrar)
	Run(ctx context.Context, edges func() []*fleetv1.Edge) error
	Polled() bool // reports whether a load balancer receives the weights
}

// Presence is one presence instance.
type Presence struct {
	deps    Deps
	service *server.Service
	costs   lifecycle.Component // writes the deletion costs of pods; nil if disabled
	server  *grpc.Server
	health  *health.Server
	serving atomic.Bool
	node    *node.Node
	config  *atomic.Pointer[Config] // a reload replaces it
}

// New returns an instance. cfg must be valid. The instance is idle until Run.
func New(cfg Config, deps Deps) (*Presence, error) {
	if deps.Dial == nil {
		deps.Dial = deps.Security.Dialer(deps.Telemetry)
	}

	self := deps.Membership.Self()
	sites, err := bridge.New(bridge.Config{
		Options: cfg.Options, Service: "presence", Process: fmt.Sprintf("%s/%d", self.ID, self.Incarnation), Log: deps.Telemetry.Log, Meter: deps.Telemetry.Meter,
	})
	if err != nil {
		return nil, err
	}

	var polled func() bool
	if deps.Discovery != nil {
		polled = deps.Discovery.Polled
	}

	timeout := cmp.Or(deps.Membership.FailureTimeout(), failure.New(cfg.FailureTimeout))
	if deps.Solo == nil {
		deps.Telemetry.Pauses.Tolerate(func() time.Duration { return timeout.Extend(failure.Gossip) },
			"That is long enough for the fleet to give the instance up, so presence lists may have been incomplete.")
	}

	process := node.New(node.Options{
		ID: self.ID, Incarnation: self.Incarnation, Service: "presence", Version: self.Version,
		Telemetry: deps.Telemetry, Membership: deps.Membership, Refusals: deps.Security.Refusals().List,
		Certificates: deps.Security.Certificates, FailureTimeout: timeout,
	})
	process.Share("site", cfg.Site)
	if cfg.Bridge != "" {
		process.Share("redis-fleet", cfg.Fleet)
	}
	process.Warn(conf.Warnings(&cfg))

	config := &atomic.Pointer[Config]{}
	config.Store(&cfg)
	service, err := server.New(server.Deps{
		Members: deps.Membership, Bridge: sites, Dial: deps.Dial, Trusted: deps.Security.Trusted,
		Polled: polled, Log: deps.Telemetry.Log, Meter: deps.Telemetry.Meter,
		NewPlanner: func() server.Planner { return reloadingPlanner{balance.New(config.Load().Settings, self.ID), config} },
		Node:       process,
		Watchdog:   deps.Telemetry.Loops,
		Solo:       deps.Solo,

		FailureTimeout: timeout,
	})
	if err != nil {
		return nil, err
	}

	var costs lifecycle.Component
	if cfg.DeletionCost {
		if deps.DeletionCosts == nil {
			return nil, errors.New("kubernetes-deletion-cost: this program was built without the Kubernetes client; use skein-presence")
		}
		if costs, err = deps.DeletionCosts(cfg.Kubernetes, service.Fleet, deps.Telemetry.Log, deps.Telemetry.Meter); err != nil {
			return nil, err
		}
	}

	if deps.Joined == nil {
		deps.Joined = func() bool { return true }
	}

	chain, err := grpccall.NewChain(slices.Concat(deps.Security.Server(server.Access()), service.Interceptors(),
		[]grpc.ServerOption{grpccall.CheckAddressee(self.ID), meshrpc.Audited(deps.Telemetry.Log, server.Audited)})...)
	if err != nil {
		return nil, err
	}
	if deps.Solo != nil {
		deps.Solo.Queries = grpccall.NewFunctions(chain, deps.Telemetry)
		service.RegisterQueries(deps.Solo.Queries)
	}

	requests := grpccall.NewBudget(proc.MemoryLimit())
	options := append(chain.Port(), requests.Streams(), grpccall.StreamTimes(timeout))
	server, health := meshrpc.NewServerWithHealth(deps.Telemetry, deps.Telemetry.Log, options...)

	public := requests.Registrar(server)
	service.Register(public)
	if deps.Discovery != nil {
		deps.Discovery.Register(public)
	}
	if deps.Register != nil {
		deps.Register(public)
	}

	return &Presence{deps: deps, service: service, costs: costs, server: server, health: health, node: process, config: config}, nil
}

// Run serves until ctx ends. Then it announces through gossip that it leaves, ends every
// stream and stops. The membership must run longer than this method.
func (p *Presence) Run(ctx context.Context) error {
	components := []lifecycle.Component{lifecycle.Func(p.serve), p.service, lifecycle.Func(p.follow)}
	if p.deps.Discovery != nil {
		components = append(components, lifecycle.Func(p.discover))
	}
	if p.costs != nil {
		components = append(components, p.costs)
	}
	return lifecycle.Run(ctx, components...)
}

// Ready returns the reason why the instance cannot serve, or nil.
func (p *Presence) Ready() error {
	switch {
	case !p.serving.Load():
		return errors.New("presence: not serving")
	case !p.deps.Joined():
		return errors.New("presence: no seed address was reached yet; check join")
	}
	return nil
}

// serve also accepts the other services of this process.
func (p *Presence) serve(ctx context.Context) error {
	on := func(l net.Listener) lifecycle.Func {
		return func(ctx context.Context) error { return meshrpc.Serve(ctx, p.server, l) }
	}
	if p.deps.Solo != nil {
		return lifecycle.Run(ctx, on(p.deps.Solo.Presence), on(p.deps.Listener))
	}
	return meshrpc.Serve(ctx, p.server, p.deps.Listener)
}

func (p *Presence) discover(ctx context.Context) error {
	return p.deps.Discovery.Run(ctx, func() []*fleetv1.Edge {
		edges, _ := p.service.Fleet()
		return edges
	})
}

// follow updates the elected planner when members change. The instance is ready until ctx
// ends, except while another process with the same id has replaced it (see
// [cluster.Successor]).
func (p *Presence) follow(ctx context.Context) error {
	if err := p.deps.Membership.SetState(cluster.StateReady); err != nil {
		return err
	}
	p.setServing(true)
	defer p.setServing(false)

	planner, replaced := "", false
	for {
		members, self := p.deps.Membership.Members(), p.deps.Membership.Self()
		other, hasSuccessor := cluster.Successor(members, self)
		if hasSuccessor != replaced {
			replaced = hasSuccessor
			p.setReplaced(ctx, hasSuccessor, other)
		}

		p.service.MembersChanged()
		elected := balance.Elect(members)
		if replaced && elected == self.ID {
			elected = "" // that is the successor, not this process
		}
		if elected != planner {
			planner = elected
			p.service.SetPlanner(planner)
			p.deps.Telemetry.Log.InfoContext(ctx, "planner elected", "planner", planner)
		}

		select {
		case <-ctx.Done():
			return p.deps.Membership.SetState(cluster.StateLeaving)
		case <-p.deps.Membership.Changed():
		}
	}
}

func (p *Presence) setReplaced(ctx context.Context, yes bool, by cluster.Member) {
	if yes {
		p.deps.Telemetry.Log.ErrorContext(ctx, "presence stopped serving: another process has the same id and started later; give each process its own id",
			"id", by.ID, "other", by.Address)
	} else {
		p.deps.Telemetry.Log.InfoContext(ctx, "presence serves again, the other process with the same id has ended", "id", p.deps.Membership.Self().ID)
	}

	p.service.SetReplaced(yes)
	p.setServing(!yes)
}

func (p *Presence) setServing(yes bool) {
	p.serving.Store(yes)

	status := healthv1.HealthCheckResponse_NOT_SERVING
	if yes {
		status = healthv1.HealthCheckResponse_SERVING
	}
	p.health.SetServingStatus("", status)
}
