// Package server implements the gRPC services of a presence instance. It receives load
// reports and online users from edges, and sends them the online users of other edges.
// Backends can query the online users. Operators can list the edges and the members, and
// control the rebalancing. While its instance is elected, the package runs the planner
// and adds the hints to the responses to edges.
//
// # Goroutines
//
// Each Report and Track stream uses the goroutine of gRPC to send, and another one to
// receive (package pump). A Watch stream uses only the goroutine of gRPC. If a client
// reads the fleet too slowly, it skips intermediate states. If a client reads changes of
// online users too slowly, its stream ends. Run removes expired reports, runs the
// planner, records the fleet, and calls the periodic method of the store. To record the
// fleet, it calls the routers and the other instances every second.
package server

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"time"

	"go.opentelemetry.io/otel/metric"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/skein-mesh/skein/internal/bridge"
	"github.com/skein-mesh/skein/internal/cluster"
	"github.com/skein-mesh/skein/internal/failure"
	"github.com/skein-mesh/skein/internal/grpccall"
	"github.com/skein-mesh/skein/internal/node"
	"github.com/skein-mesh/skein/internal/proc"
	meshrpc "github.com/skein-mesh/skein/internal/rpc"
	"github.com/skein-mesh/skein/internal/solo"
	"github.com/skein-mesh/skein/internal/steps"
	"github.com/skein-mesh/skein/pkg/lifecycle"
	adminv1 "github.com/skein-mesh/skein/proto/gen/skein/admin/v1"
	fleetv1 "github.com/skein-mesh/skein/proto/gen/skein/fleet/v1"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
	presencev1 "github.com/skein-mesh/skein/proto/gen/skein/presence/v1"
	"github.com/skein-mesh/skein/services/presence/internal/events"
	"github.com/skein-mesh/skein/services/presence/internal/events/census"
)

// Members lists the members of the fleet; see [cluster.Membership].
type Members interface {
	Self() cluster.Member
	Members() []cluster.Member
	Vanished() []cluster.Vanished
}

// Service implements the services of a presence instance. All methods may be
// called concurrently.
type Service struct {
	// Static after construction.
	fleetState *fleetState
	store      *presenceStore
	events     *events.Sender
	limits     *steps.Recent
	members    Members
	peers      *peers
	metrics    *instruments
	planning   *planning
	overviews  *overviews
	node       *node.Node
	polled     func() bool
	trusted    func() bool
	queues     queues
	calls      meshrpc.Calls
	sites      *sites // nil if there is only one site
}

// Deps are the dependencies of the services.
type Deps struct {
	Members    Members                                        // Self is this instance
	Dial       func(address string) (*grpc.ClientConn, error) // connects to another instance or a router; must not block
	Trusted    func() bool                                    // reports whether the processes behind Dial accept calls of this instance for itself; nil if they always do
	Node       *node.Node                                     // describes this instance
	NewPlanner func() Planner                                 // called at the start of each term
	Polled     func() bool                                    // reports whether a load balancer receives the weights from this instance; may be nil
	Bridge     *bridge.Bridge                                 // to other sites; nil if there is only one
	Watchdog   *proc.Loops                                    // watches the store of online users; may be nil
	Log        *slog.Logger
	Meter      metric.Meter
	Solo       *solo.Process // nil unless all services are in this process

	FailureTimeout *failure.Timeout // nil for the default
}

// New returns the services of an instance.
func New(d Deps) (*Service, error) {
	self := d.Members.Self().ID
	s := &Service{
		fleetState: newFleetState(self), store: newPresenceStore(d.Watchdog.Add("tracks online users")), members: d.Members, peers: newPeers(d.Members, d.Dial),
		node: d.Node, queues: defaultQueues(),
	}
	s.store.store.Tolerate(d.FailureTimeout)

	s.polled = d.Polled
	if s.polled == nil {
		s.polled = func() bool { return false }
	}
	s.trusted = d.Trusted
	if s.trusted == nil {
		s.trusted = func() bool { return true }
	}

	var err error
	s.metrics, err = newInstruments(d.Meter, s.fleetState)
	if err != nil {
		return nil, fmt.Errorf("presence metrics: %w", err)
	}

	if d.Bridge != nil {
		s.sites = newSites(d.Bridge, s.store)
		s.store.store.Connect(s.sites)
	}

	s.events, err = events.New(events.Deps{
		Self: d.Members.Self(), Members: d.Members.Members, Conn: s.peers.conn, Log: d.Log, Meter: d.Meter, Alone: d.Solo != nil,
	})
	if err != nil {
		return nil, err
	}
	if d.Solo != nil {
		d.Solo.FlushEvents = s.events.Flush
	}

	d.Node.AddFindings(s.events.Findings)
	d.Node.AddFindings(s.vanishedEdges)
	s.limits = steps.NewRecent(d.Log)
	d.Node.AddFindings(s.limits.LimitFindings)
	if d.Bridge != nil {
		d.Node.AddFindings(d.Bridge.Findings)
		d.Node.AddCertificates(d.Bridge.Certificates)
	}

	s.planning = newPlanning(s.fleetState, d.NewPlanner, d.Log, s.metrics)
	s.overviews = newOverviews(s)
	if err := errors.Join(observePresences(d.Meter, s.store), observePlanning(d.Meter, s.planning), observeRules(d.Meter, s.overviews)); err != nil {
		return nil, fmt.Errorf("presence metrics: %w", err)
	}
	return s, nil
}

// Register adds the services to server.
func (s *Service) Register(server grpc.ServiceRegistrar) {
	meshv1.RegisterLoadServiceServer(server, reports{Service: s})
	s.RegisterQueries(server)
	meshv1.RegisterTrackingServiceServer(server, trackingServer{Service: s})
	fleetv1.RegisterFleetServiceServer(server, fleet{Service: s})
	fleetv1.RegisterRebalanceServiceServer(server, rebalance{Service: s})
	fleetv1.RegisterOverviewServiceServer(server, overviewServer{Service: s})
	adminv1.RegisterAdminServiceServer(server, admin{Service: s})
	adminv1.RegisterConfigServiceServer(server, admin{Service: s})
}

// RegisterQueries is the part of [Service.Register] that routers call for backends.
func (s *Service) RegisterQueries(server grpc.ServiceRegistrar) {
	presencev1.RegisterPresenceServiceServer(server, presenceServer{Service: s})
}

// SetPlanner sets the elected instance. It is part of all responses to edges. If it is
// this instance, the planner runs until another instance is elected.
func (s *Service) SetPlanner(id string) { s.fleetState.setPlanner(id) }

// Fleet returns the last reports of the edges, which must not be changed, and whether
// this instance is the planner.
func (s *Service) Fleet() (edges []*fleetv1.Edge, elected bool) {
	edges, planner, _ := s.fleetState.snapshot()
	return edges, planner == s.fleetState.self
}

// MembersChanged must be called when the members have changed, because topics may have
// new owners.
func (s *Service) MembersChanged() {
	s.peers.membersChanged()
	view := viewOf(s.peers.ready())
	s.events.Do(func(c *census.Census, _ time.Time) { c.Adopt(view) })
}

// Interceptors returns the server options that the services need.
func (s *Service) Interceptors() []grpc.ServerOption {
	unary := func(ctx context.Context, req any, info *grpc.UnaryServerInfo, handler grpc.UnaryHandler) (any, error) {
		ours := strings.HasPrefix(info.FullMethod, "/skein.presence.") || strings.HasPrefix(info.FullMethod, "/skein.fleet.")
		if !ours { // such as health checks
			return handler(ctx, req)
		}
		return s.calls.Unary(ctx, req, info, handler)
	}
	return []grpc.ServerOption{grpccall.Unary(unary), grpccall.Stream(s.calls.Stream)}
}

// SetReplaced rejects all calls while another process with the same id and a later start
// exists. Edges report to that process, so this one has no data.
func (s *Service) SetReplaced(yes bool) {
	if yes {
		s.calls.Refuse(errReplaced)
	} else {
		s.calls.Refuse(nil)
	}
}

// Run runs the periodic tasks until ctx ends, and then ends every call. It must be called
// only once.
func (s *Service) Run(ctx context.Context) error {
	defer s.peers.forget(func(string) bool { return true })
	defer s.calls.Refuse(errStopping)

	components := []lifecycle.Component{lifecycle.Func(s.endLeases), lifecycle.Func(s.store.run), lifecycle.Func(s.planning.run), lifecycle.Func(s.overviews.run), s.events}
	components = append(components, lifecycle.Func(s.watchLimits), lifecycle.Func((&rollCall{Service: s}).run))
	if s.sites != nil {
		link := func(ctx context.Context) error { return s.sites.bridge.Run(ctx, s.sites) }
		components = append(components, lifecycle.Func(s.sites.run), lifecycle.Func(link))
	}
	return lifecycle.Run(ctx, components...)
}

// endLeases removes reports when their lease ends.
func (s *Service) endLeases(ctx context.Context) error {
	for {
		next, changed := s.fleetState.expire(time.Now())
		var lease <-chan time.Time
		if !next.IsZero() { // no new report can expire before next, so changes need not wake this loop
			lease = time.After(time.Until(next))
			changed = nil
		}

		select {
		case <-ctx.Done():
			return nil
		case <-lease:
		case <-changed:
		}
	}
}

// Reasons for rejected calls.
var (
	errStopping = status.Error(codes.Unavailable, "presence: this instance is stopping")
	errReplaced = status.Error(codes.Unavailable, "presence: another process with the same id started later; use that one")
)
