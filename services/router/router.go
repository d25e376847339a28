package router

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/health"
	"google.golang.org/grpc/status"

	"github.com/skein-mesh/skein/internal/cluster"
	"github.com/skein-mesh/skein/internal/conf"
	"github.com/skein-mesh/skein/internal/descriptors"
	"github.com/skein-mesh/skein/internal/failure"
	"github.com/skein-mesh/skein/internal/grpccall"
	"github.com/skein-mesh/skein/internal/node"
	"github.com/skein-mesh/skein/internal/proc"
	"github.com/skein-mesh/skein/internal/rpc"
	"github.com/skein-mesh/skein/internal/solo"
	"github.com/skein-mesh/skein/internal/steps"
	"github.com/skein-mesh/skein/internal/telemetry"
	"github.com/skein-mesh/skein/pkg/lifecycle"
	adminv1 "github.com/skein-mesh/skein/proto/gen/skein/admin/v1"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
	presencev1 "github.com/skein-mesh/skein/proto/gen/skein/presence/v1"
	routerv1 "github.com/skein-mesh/skein/proto/gen/skein/router/v1"
	"github.com/skein-mesh/skein/services/router/history"
	"github.com/skein-mesh/skein/services/router/httpapi"
	"github.com/skein-mesh/skein/services/router/internal/admin"
	"github.com/skein-mesh/skein/services/router/internal/api"
	"github.com/skein-mesh/skein/services/router/internal/attach"
	"github.com/skein-mesh/skein/services/router/internal/entrance"
	"github.com/skein-mesh/skein/services/router/internal/exchange"
	"github.com/skein-mesh/skein/services/router/internal/handlers"
	"github.com/skein-mesh/skein/services/router/internal/handover"
	"github.com/skein-mesh/skein/services/router/internal/historyrules"
	"github.com/skein-mesh/skein/services/router/internal/monitor"
	"github.com/skein-mesh/skein/services/router/internal/ownership"
	"github.com/skein-mesh/skein/services/router/internal/peers"
)

// Deps has the dependencies of a router.
type Deps struct {
	Listener net.Listener // for the gRPC services
	HTTP     net.Listener // for the JSON API of backends; nil disables it
	// Membership lists the processes of the fleet. The caller runs it and stops it after
	// the router. The router calls its method Leave before it closes its streams.
	Membership cluster.Membership
	Joined     func() bool                                    // reports whether the membership has reached its seeds; nil means that it has none
	Dial       func(address string) (*grpc.ClientConn, error) // connects to other routers and presence instances; nil for [rpc.Dial]
	Handlers   func(target string) (*grpc.ClientConn, error)  // connects to gRPC backends; nil for [handlers.Dial]
	Security   rpc.Security                                   // for the gRPC services and the default of Dial
	Register   func(grpc.ServiceRegistrar)                    // registers additional services; may be nil
	Histories  history.Store                                  // takes the place of the option history-store; may be nil
	Limiter    *descriptors.Limiter                           // counts the connections to HTTP handlers; nil for no limit
	Telemetry  *telemetry.Telemetry
	Solo       *solo.Process // nil unless all services are in this process
	// DialRedis connects to the history store and the bridge; nil for TCP.
	DialRedis func(ctx context.Context, address string) (net.Conn, error)

	// Set by New.
	store    history.Store        // nil for histories in memory
	keeper   *historyrules.Keeper // the same store, unless it is nil or Histories
	backends *api.Server          // publishes the broadcasts of handlers
	edges    *attach.Server
	routes   func() *handlers.Routes
}

// Router is one router process.
//
// It creates the parts and connects them. lifecycle.go takes it through its states: joining, then ready or in
// standby, and leaving. The field ready is only what health checks report, which can be true while it is still
// joining.
type Router struct {
	deps     Deps
	settings atomic.Pointer[settings]
	timeout  *failure.Timeout
	node     *node.Node
	steps    *steps.Recent
	exchange *exchange.Exchange
	status   *ownership.Status
	split    *entrance.SplitGuard
	monitor  *monitor.Monitor
	mesh     *peers.Mesh
	streams  rpc.Calls // of both servers
	callers  *entrance.Callers
	edges    *attach.Server
	backends *api.Server
	sessions *handover.Sessions
	presence *api.PresenceServer
	handlers *handlers.Proxy
	sites    *otherSites // nil if there is only one
	server   *grpc.Server
	inner    *innerServer    // nil unless the other services are in this process
	http     *httpapi.Server // nil without a listener
	health   *health.Server
	ready    atomic.Bool
	inbound  atomic.Int64   // open streams from other routers
	unknown  atomic.Bool    // it stays joining, because other routers have not connected to it
	started  chan struct{}  // is closed when the router has joined the fleet, or waited for JoinTime
	draining sync.WaitGroup // the graceful stop of server
}

// callWorkers is the number of goroutines of a server that keep their stacks for the next call.
// Further calls get a new goroutine.
const callWorkers = 64

// New returns a router. Run starts it. The membership determines its id and incarnation.
func New(cfg Config, deps Deps) (*Router, error) {
	if err := errors.Join(cfg.Settings.Validate(), cfg.Limits.Validate()); err != nil {
		return nil, err
	}
	deps, err := deps.complete(cfg)
	if err != nil {
		return nil, err
	}

	self, tel := deps.Membership.Self(), deps.Telemetry
	first, err := newSettings(cfg, nil)
	if err != nil {
		return nil, err
	}

	r := &Router{deps: deps, steps: steps.NewRecent(tel.Log), callers: entrance.NewCallers(deps.Listener), started: make(chan struct{})}
	r.settings.Store(first)

	options := cfg.exchangeOptions(first.topics, deps.store != nil)
	r.timeout = cmp.Or(deps.Membership.FailureTimeout(), failure.New(cfg.FailureTimeout))
	options.FailureTimeout = r.timeout
	counted, err := monitor.NewCounts(tel.Meter)
	if err != nil {
		return nil, fmt.Errorf("metrics: %w", err)
	}
	options.Trace = monitor.NewTrace(tel.Tracer, monitor.StoreAttributes(cfg.HistoryStore, cfg.storeName()), counted)
	r.status = &ownership.Status{Reach: r.storeReach, Sole: deps.Solo != nil && deps.store == nil}
	options.Status = r.status
	options.Site = cfg.Site
	x, sites, err := newExchange(cfg, deps, options, r)
	if err != nil {
		return nil, err
	}

	hello := &meshv1.Hello{Id: self.ID, Incarnation: self.Incarnation, Version: self.Version,
		Histories: options.HistoryRules, EdgeChanges: true, Site: cfg.Site}
	m := peers.New(x, peers.Config{
		Self: hello, QueueBytes: int(cfg.PeerBytes), Membership: deps.Membership, Dial: deps.Dial, Log: tel.Log,
		Status: r.status, FailureTimeout: r.timeout,
	})
	edges := attach.New(x, hello, int(cfg.EdgeBytes), tel.Log)
	if err := monitor.Observe(tel.Meter, x, edges, m); err != nil {
		return nil, fmt.Errorf("metrics: %w", err)
	}

	r.exchange = x
	r.mesh = m
	r.edges = edges
	r.sites = sites
	r.monitor = &monitor.Monitor{
		Membership: deps.Membership, Exchange: x, Status: r.status, Steps: r.steps, Topics: r.topics,
		Stored: deps.store != nil, Unknown: r.unknown.Load, Log: tel.Log,
	}

	r.split = entrance.NewSplitGuard(deps.Membership, x.Absence, tel.Log, r.started)
	if sites != nil {
		r.split.Groups.Sites = sites.state
	}
	if deps.Solo == nil { // the only router of a single process takes no part
		edges.ReportTo(r.split.Groups)
	}

	requests := grpccall.NewBudget(proc.MemoryLimit())
	followed := []grpc.ServerOption{grpc.StatsHandler(r.callers), grpc.ChainStreamInterceptor(r.callers.Stream)}
	publishes := entrance.NewPublishStep(r.steps.At(steps.Publish), x)
	chain, err := r.newChain(publishes)
	if err != nil {
		return nil, err
	}

	workers := grpc.NumStreamWorkers(callWorkers)
	common := append(chain.Port(), requests.Streams(), grpccall.StreamTimes(r.timeout), workers)
	r.inner = newInnerServer(deps, common)
	if r.inner != nil { // then the port has only backends
		followed = append(followed, requests.SmallWindow())
		deps.Solo.LimitAPI = r.limitAPI
	}
	r.server, r.health = rpc.NewServerWithHealth(tel, tel.Log, slices.Concat(common, followed)...)
	r.setReady(false)

	histories := &historyReader{counted, m, r.hasHistory}
	r.sessions = handover.New(handover.Config{
		ID: self.ID, QueueBytes: int(cfg.SubscriberBytes), Log: tel.Log, View: x.View, Suspects: x.Suspects, Conn: m.Conn,
		Settled: r.status.Settled,
	})
	serving := api.Config{ID: self.ID, QueueBytes: int(cfg.SubscriberBytes), Late: r.latePublishes(), Sessions: r.sessions}
	serving.Namespaces = r.topics
	serving.Incarnation, serving.Site, serving.Peer = self.Incarnation, cfg.Site, m.Conn
	serving.Eraser = eraser{router: r}
	r.backends = api.New(x, edges, histories, tel.Tracer, serving)
	deps.backends = r.backends
	deps.edges = edges
	deps.routes = r.routes
	r.handlers, err = deps.newProxy(cfg)
	if err != nil {
		return nil, err
	}

	public := requests.Registrar(servers{r})
	routerv1.RegisterRouterServiceServer(public, r.backends)
	routerv1.RegisterOutboxServiceServer(public, r.backends.Outbox())
	r.presence = api.NewPresence(deps.Membership.Members, deps.Dial).WithCurrentRules(r.presenceRules)
	presencev1.RegisterPresenceServiceServer(public, r.presence)

	r.node = r.newNode(cfg)
	operators := admin.New(r.node, x, edges, m)
	readers := api.RegisterOutboxReaders(public, deps.Membership, cfg.Fleet, r.sites != nil)
	adminv1.RegisterAdminServiceServer(public, adminService{operators, r.handlers, r.steps, readers, r.status})
	adminv1.RegisterAbsenceServiceServer(public, operators)
	adminv1.RegisterConfigServiceServer(public, operators)

	r.registerProxy(histories)
	r.node.AddFindings(readers.Findings)
	r.node.AddFindings(r.backends.Findings)
	meshv1.RegisterHandoverServiceServer(public, r.sessions)
	meshv1.RegisterErasureServiceServer(public, eraser{router: r})
	meshv1.RegisterMeshServiceServer(public, &meshService{
		edges: edges, peers: m, inbound: &r.inbound, history: histories, backends: r.backends,
	})

	if deps.HTTP != nil {
		services := httpapi.Services{
			Router: r.backends, Ordered: r.backends.Ordered(), Steps: r.steps, Presence: r.presence, Requests: requests,
			LocalOnly: !cfg.Insecure, Solo: deps.Solo,
		}
		r.http, err = httpapi.New(deps.Security.Listen(deps.HTTP), services, tel, deps.Security, chain)
		if err != nil {
			return nil, err
		}
	}

	deps.Register(public)
	return r, nil
}

// sharedHistories names the option that skein doctor compares between routers and edges.
const sharedHistories = "topics with a history"

// newNode returns what this router reports about itself to operators.
func (r *Router) newNode(cfg Config) *node.Node {
	deps, self := r.deps, r.deps.Membership.Self()
	process := node.New(node.Options{
		ID: self.ID, Incarnation: self.Incarnation, Service: "router", Version: self.Version,
		Telemetry: deps.Telemetry, StartsTraces: true, Membership: deps.Membership,
		Refusals: deps.Security.Refusals().List, Certificates: deps.Security.Certificates, FailureTimeout: r.timeout,
	})
	if deps.Solo == nil {
		deps.Telemetry.Pauses.Tolerate(func() time.Duration { return r.timeout.Extend(failure.Gossip) },
			"That is long enough for other routers to take over its topics, so publishes may have failed.")
	}

	process.Share(sharedHistories, r.topics().HistoryTopics())
	process.Share("history-store", cfg.storeName())
	process.Share("site", cfg.Site)
	process.Share("supabase", strconv.FormatBool(cfg.Supabase))
	if deps.store != nil {
		process.Share("history-wait", strconv.Itoa(cfg.HistoryWait))
	}
	if deps.store != nil || cfg.Bridge != "" {
		process.Share("redis-fleet", cfg.Fleet)
	}

	process.Warn(conf.Warnings(&cfg))
	process.AddFindings(r.monitor.LimitFindings)
	process.AddFindings(r.handlers.Findings)
	process.AddFindings(r.edges.Findings)
	process.AddFindings(r.monitor.IsolationFindings)
	process.AddFindings(r.split.Findings)
	process.AddFindings(r.monitor.UnknownFindings)
	process.AddFindings(r.monitor.AbsenceFindings)
	process.AddFindings(r.monitor.StandbyFindings)

	if r.sites != nil {
		process.AddFindings(r.sites.bridge.Findings)
		process.AddFindings(r.sites.state.Findings)
		process.AddCertificates(r.sites.bridge.Certificates)
	}
	if deps.store != nil {
		process.AddCertificates(deps.store.Certificates)
	}
	process.AddCertificates(r.handlers.Certificates)
	if deps.store != nil {
		process.AddFindings(func() []*adminv1.Finding { return history.Findings(deps.store) })
	}
	if deps.keeper != nil {
		process.AddFindings(deps.keeper.Findings)
	}
	return process
}

// complete sets defaults.
func (d Deps) complete(cfg Config) (_ Deps, err error) {
	if d.Joined == nil {
		d.Joined = func() bool { return true }
	}
	if d.Dial == nil {
		d.Dial = d.Security.Dialer(d.Telemetry)
	}
	if d.Register == nil {
		d.Register = func(grpc.ServiceRegistrar) {}
	}

	d.store = d.Histories
	if d.store == nil {
		d.keeper, err = cfg.openStore(d.Telemetry.Log, d.redisDialer())
		if err != nil {
			return d, err
		}
	}
	if d.keeper != nil {
		d.store = d.keeper
	}

	if d.store != nil {
		err = monitor.ObserveStore(d.Telemetry.Meter, d.store)
	}
	return d, err
}

// meshService passes each call of edges and peers to the package that serves it.
type meshService struct {
	meshv1.UnimplementedMeshServiceServer

	edges    *attach.Server
	peers    *peers.Mesh
	inbound  *atomic.Int64
	history  *historyReader
	backends *api.Server
}

// Attach implements skein.mesh.v1.
func (s *meshService) Attach(stream meshv1.MeshService_AttachServer) error {
	return s.edges.Attach(stream)
}

// ReadHistory implements skein.mesh.v1.
func (s *meshService) ReadHistory(ctx context.Context, req *meshv1.ReadHistoryRequest) (*meshv1.ReadHistoryResponse, error) {
	return s.history.Read(ctx, req)
}

// Poll implements skein.mesh.v1.
func (s *meshService) Poll(ctx context.Context, req *meshv1.PollRequest) (*meshv1.PollResponse, error) {
	return s.edges.Poll(ctx, req)
}

// RelayDisconnect implements skein.mesh.v1.
func (s *meshService) RelayDisconnect(
	ctx context.Context, req *meshv1.RelayDisconnectRequest,
) (*meshv1.RelayDisconnectResponse, error) {
	return s.backends.RelayDisconnect(ctx, req)
}

// Peer implements skein.mesh.v1.
func (s *meshService) Peer(stream meshv1.MeshService_PeerServer) error {
	s.inbound.Add(1)
	defer s.inbound.Add(-1)
	return s.peers.Peer(stream)
}

// Run serves until ctx ends, and then leaves the fleet. The membership must run until Run
// returns.
func (r *Router) Run(ctx context.Context) error {
	defer r.draining.Wait()
	defer r.server.Stop() // it outlives a listener that fails, so that the router can still leave

	components := []lifecycle.Component{r.steps, r.presence, lifecycle.Func(r.clock), lifecycle.Func(r.monitor.LogLosses), r.handlers, lifecycle.Func(r.serve)}
	if r.inner != nil {
		components = append(components, r.inner)
	} else {
		components = append(components, r.split, lifecycle.Func(r.monitor.LogAbsences))
	}
	if r.deps.store != nil {
		components = append(components, lifecycle.Func(r.deps.store.Run))
	}
	if r.deps.keeper != nil {
		components = append(components, lifecycle.Func(r.keepRules))
	}
	if r.inner == nil {
		// This stops before the store, which can take seconds. A router that has left is not isolated.
		components = append(components, lifecycle.Func(r.monitor.LogIsolation))
	}
	if r.sites != nil {
		components = append(components, r.sites)
	}
	if r.http != nil {
		components = append(components, r.http)
	}

	return lifecycle.Run(ctx, append(components, r.mesh, r.sessions, lifecycle.Func(r.endStreams), lifecycle.Func(r.runLifecycle))...)
}

// Ready returns an error while this router is not ready to serve.
func (r *Router) Ready() error {
	if r.ready.Load() {
		return nil
	}

	self := r.deps.Membership.Self()
	if _, replaced := cluster.Successor(r.deps.Membership.Members(), self); replaced {
		return errors.New("router: replaced by a later process with the same id; give each process its own id")
	}

	reason := "router: " + string(self.State)
	if r.unknown.Load() {
		reason += "; other routers have not connected to it, check grpc-advertise and the firewall"
	}
	return errors.New(reason)
}

func (r *Router) serve(ctx context.Context) error {
	err := rpc.Serve(ctx, r.server, r.callers)
	if err == nil {
		<-ctx.Done() // the router outlives the dismissal of its callers
	}
	return err
}

// clock calls Tick of the exchange.
func (r *Router) clock(ctx context.Context) error {
	watch := r.deps.Telemetry.Loops.Add("orders messages") // Tick needs all locks of the exchange
	for {
		watch.Begin()
		alarm, interval := r.exchange.NeedsTick(), exchange.IdleInterval
		busy := r.exchange.Tick()
		if busy {
			alarm, interval = nil, exchange.TickInterval
		}
		watch.End()

		next := time.NewTimer(interval)
		select {
		case <-ctx.Done():
			return nil
		case <-r.exchange.Hung():
			r.reconnect(ctx)
		case <-alarm:
		case <-next.C:
		}
		next.Stop()
	}
}

// reconnect closes every stream, so that edges and routers open new ones.
func (r *Router) reconnect(ctx context.Context) {
	r.deps.Telemetry.Log.WarnContext(ctx, "router was paused or replaced for a while, rejoining the fleet")
	r.deps.Telemetry.Pauses.Blame("The router gave up its topics and joined again. Publishes may have failed, " +
		"and the clients of histories in its memory had to refetch.")
	r.streams.End(errHung)
	r.mesh.Reconnect()
}

var errHung = status.Error(codes.Unavailable, "this router was paused or replaced for a while; reconnect")

// Stats returns the counters of the exchange.
func (r *Router) Stats() exchange.Stats { return r.exchange.Stats() }
