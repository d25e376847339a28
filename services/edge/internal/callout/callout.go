// Package callout calls handlers for an edge. It implements [session.Backend], and
// decides about connections and origins for package admit. It passes each call to
// the router that owns the topic, or else to any router. The router calls the backend.
//
// Each call is a job (job.go) in a pool, which limits the calls in progress and queues the others. Each
// namespace has its own pool, so that a slow backend does not delay other namespaces. Leave events have
// a separate one, because no client waits for them.
//
// The routers decide how many calls a backend gets. The queues here only bound memory, and order their
// calls by the same rules as the routers' queues.
package callout

import (
	"cmp"
	"context"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"time"

	"go.opentelemetry.io/otel/metric"
	"google.golang.org/grpc"

	"github.com/skein-mesh/skein/internal/callstream"
	"github.com/skein-mesh/skein/internal/cluster"
	"github.com/skein-mesh/skein/internal/conf"
	"github.com/skein-mesh/skein/internal/loglimit"
	"github.com/skein-mesh/skein/internal/namespace"
	"github.com/skein-mesh/skein/internal/steps"
	"github.com/skein-mesh/skein/internal/telemetry"
	"github.com/skein-mesh/skein/internal/wait"
	handlerv1 "github.com/skein-mesh/skein/proto/gen/skein/handler/v1"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
	"github.com/skein-mesh/skein/services/edge/internal/live"
	"github.com/skein-mesh/skein/services/edge/internal/protocol"
	"github.com/skein-mesh/skein/services/edge/internal/session"
)

// Config configures a callout.
type Config struct {
	Edge           string        // edge id
	Incarnation    uint64        // incarnation of the edge
	ConnectInfo    []string      // parts of an HTTP request that handlers receive; see [Parts]
	ConnectTimeout time.Duration // timeout of calls about connections and origins
	WaitBytes      int           // maximum size of the queue for each namespace, in bytes
	TenantClaim    string        // names the tenant of a caller; may be empty
}

// DefaultWaitBytes is the default of [Config.WaitBytes].
const DefaultWaitBytes = 16 << 20

// Validate reports all errors in c.
func (c Config) Validate() error {
	var p conf.Problems
	for _, name := range c.ConnectInfo {
		p.Check(slices.Contains(Parts(), name), "connect-info: %q is none of %s", name, strings.Join(Parts(), ", "))
	}
	p.Check(c.ConnectTimeout > 0, "connect-timeout: must be positive, got %s", c.ConnectTimeout)
	p.Check(c.WaitBytes > 0, "handler-wait-bytes: must be positive, got %d", c.WaitBytes)
	return p.Err()
}

// Routers lists the routers. Its methods must not block.
type Routers interface {
	// Routers returns the known routers. The caller may change the slice.
	Routers() []cluster.Member
	// Owner returns the id of the router that owns a topic, or "".
	Owner(topic string) string
}

// Deps are the dependencies of a callout. The caller of a method calls Routers and Dial, and the receiver of a stream
// calls FlushUntil and the callbacks of pushes, so none of them may block. That saves two goroutines for each push.
type Deps struct {
	Routers Routers
	Dial    func(address string) (*grpc.ClientConn, error) // connects to a router; must not block
	Log     *slog.Logger
	Meter   metric.Meter
	// FlushUntil calls done when the hub has the deliveries that some routers have queued.
	// last is the latest delivery of one of the routers, or nil.
	FlushUntil func(routers []string, last *meshv1.Position, done func())
	// Telemetry records the spans and metrics of gRPC for the calls; nil for none.
	Telemetry *telemetry.Telemetry
	// Limits receives the calls that have waited long, or in vain; may be nil.
	Limits *steps.Recent
	// Draining reports whether the edge is moving all its clients away; may be nil.
	Draining func() bool
	// MissedDisconnects returns how often the edge has missed disconnects, and false while it cannot know; may be nil.
	MissedDisconnects func() (count uint64, known bool)
	// HasNamespace reports whether a pattern is that of a current namespace. The metrics of others are forgotten,
	// unless it is nil.
	HasNamespace func(topics string) bool
}

// Callout calls handlers. All methods may be called concurrently. Run must be called only
// once.
type Callout struct {
	// Static after construction.
	cfg               live.Value[Config]
	routers           *routers
	flush             func(routers []string, last *meshv1.Position, done func())
	metrics           *instruments
	log               *slog.Logger
	tracer            telemetry.Tracer
	limits            *steps.Recent
	draining          func() bool // may be nil
	missedDisconnects func() (count uint64, known bool)
	unfinished        sync.WaitGroup  // jobs that have started, and connections that are closing
	runCtx            context.Context // for calls without a context of their caller
	end               context.CancelFunc
	connect           *pool // for connections and origins
	histories         *pool

	warnings loglimit.Limiter
	lost     losses

	mu     sync.Mutex // guards the fields below
	pools  map[string]*namespacePools
	closed bool
}

// namespacePools contains the pools of one namespace.
type namespacePools struct{ calls, leaves *pool }

// New returns a callout. cfg must be valid. Calls are possible before Run.
func New(cfg Config, deps Deps) (*Callout, error) {
	m, err := newInstruments(deps.Meter, deps.HasNamespace)
	if err != nil {
		return nil, err
	}

	c := &Callout{cfg: live.Fixed(cfg), flush: deps.FlushUntil, metrics: m, log: deps.Log, pools: map[string]*namespacePools{}}
	c.limits, c.draining = deps.Limits, deps.Draining
	c.missedDisconnects = deps.MissedDisconnects
	if c.missedDisconnects == nil {
		c.missedDisconnects = func() (uint64, bool) { return 0, true }
	}

	c.runCtx, c.end = context.WithCancel(context.Background()) //nolint:forbidigo // Run ends it
	tel := cmp.Or(deps.Telemetry, telemetry.Nop())
	c.tracer = tel.Tracer
	c.routers = newRouters(deps.Routers, func(address string) (*callstream.Client, error) {
		conn, err := deps.Dial(address)
		if err != nil {
			return nil, err
		}
		return callstream.NewClient(c.runCtx, conn, tel), nil
	})

	c.connect = &pool{limits: c.callLimits, unfinished: &c.unfinished}
	c.histories = &pool{limits: func() (int, int) { return historyCalls, c.cfg().WaitBytes }, unfinished: &c.unfinished}
	return c, nil
}

// Follow makes c read its configuration from a value that can be replaced. Call it before the first call.
func (c *Callout) Follow(cfg live.Value[Config]) { c.cfg = cfg }

// callMemory is the share of [Config.WaitBytes] for each call that has left the queue, in bytes. It is four times
// what a router charges for a small call, because several edges share the queue of that router.
const callMemory = 32 << 10

// callLimits returns how many calls of a pool may be in progress, and the size of its queue in bytes. Each call in
// progress counts as callMemory. Further calls wait in the queue, where they need far less memory.
func (c *Callout) callLimits() (calls, room int) {
	room = c.cfg().WaitBytes
	return max(room/callMemory, 1), room
}

// Intervals and timeouts of Run.
const (
	sweepInterval = time.Second // time between two checks for removed routers
	flushTime     = time.Second // maximum time for pending calls at a stop
)

// Run closes connections to removed routers. When ctx ends, it rejects new calls, and
// waits up to a second for pending ones. Calls that take longer fail with
// [channel.ErrUnavailable].
func (c *Callout) Run(ctx context.Context) error {
	var lines loglimit.Allowance
	for now := range wait.Ticks(ctx, sweepInterval) {
		c.routers.sweep()
		c.metrics.sweep()
		if !c.lost.pending() {
			continue
		}

		mayLog := lines.Take(now, warnInterval, 1)
		if mayLog {
			c.logLosses()
		}
	}

	c.close()
	late := time.AfterFunc(flushTime, c.end)
	c.unfinished.Wait()
	late.Stop()

	c.end()
	c.routers.close()
	c.logLosses()
	return nil
}

// Pending returns the number of joins, pushes and leave events that are queued or in progress.
// A planned stop waits for them before it ends Run.
func (c *Callout) Pending() (n int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, s := range c.pools {
		n += s.calls.jobs() + s.leaves.jobs()
	}
	return n
}

// close rejects new calls.
func (c *Callout) close() {
	c.mu.Lock()
	defer c.mu.Unlock()

	c.closed = true
	c.connect.close()
	c.histories.close()
	for _, s := range c.pools {
		s.calls.close()
		s.leaves.close()
	}
}

func (c *Callout) poolsOf(ns *namespace.Namespace) *namespacePools {
	c.mu.Lock()
	defer c.mu.Unlock()

	s := c.pools[ns.Topics]
	if s == nil {
		s = &namespacePools{
			calls:  &pool{limits: c.callLimits, unfinished: &c.unfinished, closed: c.closed},
			leaves: c.newLeavePool(),
		}
		c.pools[ns.Topics] = s
	}
	return s
}

// Join implements [session.Backend].
func (c *Callout) Join(ns *namespace.Namespace, who protocol.Caller, params protocol.Payload, done func(protocol.JoinResponse, error)) {
	req := &handlerv1.JoinRequest{Caller: c.caller(who), Params: payloadTo(params)}
	resp := &handlerv1.JoinResponse{}
	call := &callstream.Call{Request: req, Response: resp}
	call.Namespace = callstream.NewNamespace(ns.Topics, ns.Handler)

	c.send(c.spec(callstream.Join, ns, who), call, func(err error) {
		if err != nil {
			done(protocol.JoinResponse{}, err)
			return
		}
		done(joinResponse(resp), nil)
	})
}

// Push implements [session.Backend]. The router publishes the broadcasts of the response, and done
// is called after the hub has received them.
func (c *Callout) Push( //nolint:revive // the interface has that many arguments
	ns *namespace.Namespace, who protocol.Caller, event, ref string, p protocol.Payload, done func(protocol.PushResponse, error),
) {
	req := &handlerv1.PushRequest{Caller: c.caller(who), Event: clean(event), Ref: clean(ref), Key: clean(who.Key), Payload: payloadTo(p)}
	call := &callstream.Call{Request: req, Response: &handlerv1.PushResponse{}}
	call.Key = who.ScopedKey

	c.send(c.spec(callstream.Push, ns, who), call, func(err error) {
		if err != nil {
			done(protocol.PushResponse{}, err)
			return
		}

		resp, _ := call.Response.(*handlerv1.PushResponse)
		r := pushResponse(resp)
		r.Failed = call.Receipt.Failed
		c.flush(call.Receipt.Owners, call.Receipt.Delivery, func() { done(r, nil) })
	})
}

// callSpec describes a call without its content.
type callSpec struct {
	*callstream.Kind

	namespace string // for metrics; empty for connections
	topic     string // empty for connections
	pool      *pool
	ctx       context.Context // of the waiting caller; nil if the call must complete without it
	patience  time.Duration   // maximum wait in the queue
	timeout   time.Duration   // begins when it leaves the queue
	cost      int             // beside its request, in bytes
	trace     []byte          // trace context; may be nil
	root      bool            // the edge has no span for its cause, so the call can begin a trace
}

// overhead is the approximate size of a queued call without its request, in bytes.
const overhead = 512

func (c *Callout) spec(kind *callstream.Kind, ns *namespace.Namespace, who protocol.Caller) callSpec {
	return callSpec{
		Kind: kind, namespace: ns.Topics, topic: who.Topic, pool: c.poolsOf(ns).calls, trace: who.Trace,
		cost: overhead, timeout: ns.Timeout, patience: kind.Patience(ns.Timeout),
	}
}

// warnInterval is the minimum time between two warnings.
const warnInterval = 10 * time.Second

// warnMisconfigured warns that the configuration of this edge and its routers does not
// match.
func (c *Callout) warnMisconfigured(ctx context.Context, o callSpec, err error) {
	mayLog := c.warnings.Allow("", loglimit.Rule{Interval: warnInterval, Keys: 1})
	if mayLog {
		c.log.WarnContext(ctx, "no router can call the handler, check that edges and routers have the same namespaces", "method", o.Label, "namespace", o.namespace, "error", err)
	}
}

// within returns the context of a call. It ends with the context of the caller, or when the callout stops.
func (c *Callout) within(o callSpec) (context.Context, context.CancelFunc) {
	if o.ctx == nil {
		return o.sampling(telemetry.Context(c.runCtx, o.trace)), func() {}
	}

	ctx, cancel := context.WithCancel(o.sampling(o.ctx))
	stop := context.AfterFunc(c.runCtx, cancel)
	return ctx, func() {
		stop()
		cancel()
	}
}

// sampling prevents that a call begins a trace of its own if its connect, join or push was not sampled.
func (o callSpec) sampling(ctx context.Context) context.Context {
	if o.root {
		return ctx
	}
	return telemetry.Decided(ctx)
}

var _ session.Backend = (*Callout)(nil)
