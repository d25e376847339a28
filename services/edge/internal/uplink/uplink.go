package uplink

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"go.opentelemetry.io/otel/metric"
	"google.golang.org/grpc"

	"github.com/skein-mesh/skein/internal/cluster"
	"github.com/skein-mesh/skein/internal/failure"
	"github.com/skein-mesh/skein/internal/proc"
	"github.com/skein-mesh/skein/internal/steps"
	"github.com/skein-mesh/skein/internal/telemetry"
	"github.com/skein-mesh/skein/pkg/channel"
	"github.com/skein-mesh/skein/pkg/ring"
	fleetv1 "github.com/skein-mesh/skein/proto/gen/skein/fleet/v1"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
	"github.com/skein-mesh/skein/services/edge/internal/latency"
)

// Config of an uplink.
type Config struct {
	ID          string // of the edge
	Incarnation uint64 // of the edge
	Version     string // of the edge's software
	QueueBytes  int    // limits the publishes that wait for one router, and those that wait for an owner
}

// Seeds provides the addresses of some routers for the first connection. Its methods do
// not block.
type Seeds interface {
	// Addresses returns the currently known addresses. The caller does not change them.
	Addresses() []string
	// Refresh requests new addresses, because no router is reachable.
	Refresh()
}

// Deps are the dependencies of an uplink.
type Deps struct {
	Seeds  Seeds
	Dial   func(address string) (*grpc.ClientConn, error) // returns without waiting for the connection
	Log    *slog.Logger
	Meter  metric.Meter
	Tracer telemetry.Tracer
	Calls  Calls       // handles the calls of routers; nil if there are none
	Behind func() bool // reports that the edge cannot write deliveries as fast as they arrive; may be nil

	// Suspend returns when the clients that the missed disconnects can concern receive and send nothing more; it may be nil.
	Suspend func(Missed)

	// Probe is Dial for addresses that may belong to anybody; nil turns probes off.
	Probe func(address string) (*grpc.ClientConn, error)
	// Resolve returns the IP addresses of a host for probes; it may be nil.
	Resolve func(ctx context.Context, host string) ([]string, error)

	Limits *steps.Recent // receives the publishes that failed as overloaded; may be nil

	// Watchdog watches the delivery of broadcasts to clients of all transports; it may be nil.
	Watchdog *proc.Loops

	FailureTimeout *failure.Timeout // nil for the default
	Pauses         *proc.Pauses     // learns the effects of a pause; may be nil

	Overrides Overrides // may be nil
}

// Overrides stores the decisions of operators, which edges pass to each other through the routers.
type Overrides interface {
	// Overrides returns the latest ones, or nil.
	Overrides() *fleetv1.Overrides
	// Learn receives those of a router.
	Learn(o *fleetv1.Overrides, now time.Time)
}

// Local receives the results of an uplink. Only AwaitRoom may wait. Fail, Interrupt and Doubt visit all topics,
// so each of their calls has its own goroutine.
type Local interface {
	// Confirm reports the result of [Uplink.Subscribe] to the waiting subscribers of a
	// topic.
	Confirm(topic string, err error)
	// Deliver sends a broadcast to the subscribers of its topic and returns their
	// number.
	Deliver(b channel.Broadcast) (subscribers int)
	// AwaitRoom waits for progress if too many broadcasts of a topic have yet to reach their subscribers, and reports
	// whether it did.
	AwaitRoom(topic string) (waited bool)
	// Fail ends the subscriptions of all matching topics, because their owner is unreachable.
	Fail(match func(topic string) bool)
	// Interrupt reports that messages of all matching topics may be lost, although later ones arrive.
	// ended is when their router's stream ended, or zero. crashed says that the router has ordered nothing afterwards.
	Interrupt(match func(topic string) bool, ended time.Time, crashed bool)
	// Doubt reports that an unreachable router may have accepted messages of any topic without a history.
	Doubt()
}

// Uplink manages the streams of an edge to all routers. All methods may be called
// concurrently. Run must be called once; earlier calls of other methods wait for it.
type Uplink struct {
	cfg         Config
	deps        Deps
	core        *core
	prober      *prober
	counters    counters
	absences    *absences
	refetches   refetchTimer
	disconnects *disconnectTracker
	running     sync.WaitGroup // the goroutines of links and probes, and those that visit all topics
}

// New returns an uplink. It connects in [Uplink.Run].
func New(cfg Config, deps Deps) *Uplink {
	now := time.Now()
	u := &Uplink{
		cfg: cfg, deps: deps, core: newCore(cfg.QueueBytes, deps.FailureTimeout, now),
		absences: newAbsences(), refetches: refetchTimer{told: now}, disconnects: newDisconnectTracker(now),
	}
	u.prober = &prober{uplink: u, probes: map[string]*probe{}}
	u.counters.createHistograms(deps.Meter)
	return u
}

// Subscribe registers the interest in a topic with its owner. Call it for the first
// subscriber of the topic. [Local.Confirm] reports the result.
func (u *Uplink) Subscribe(topic string) {
	u.core.locked(func() { u.core.interests.subscribe(topic) })
}

// Unsubscribe removes the interest in a topic that has no more subscribers.
func (u *Uplink) Unsubscribe(topic string) {
	u.core.locked(func() { u.core.interests.unsubscribe(topic) })
}

// Publish sends b to the owner of its topic. done is called once. Its error is nil if
// the owner has accepted b, and [channel.ErrUnavailable] or [channel.ErrOverloaded] if
// subscribers may not receive b. done is called at the latest after [OwnerTimeout] and
// one [TickInterval].
func (u *Uplink) Publish(b channel.Broadcast, done func(error)) {
	u.counters.published.Add(1)
	if err := u.core.publish(b, done); err != nil {
		u.counters.recordPublish(err, 0)
		done(err)
	}
}

// FlushUntil calls done when the hub has the deliveries that the routers with these ids had queued before the call.
// It does not wait for a router that has left, nor for longer than [OwnerTimeout] for each router, unless the
// option failure_timeout extends that. last is the position of the last such delivery at one of the routers, and saves
// the round trip to that router. It may be nil.
func (u *Uplink) FlushUntil(routers []string, last *meshv1.Position, done func()) {
	for i, id := range routers {
		flushRest := done
		if rest := routers[i+1:]; len(rest) > 0 {
			flushRest = func() { u.FlushUntil(rest, last, done) }
		}
		if waits := u.core.addBarrier(id, last, flushRest); waits {
			return
		}
	}
	done()
}

// View returns the hash of the adopted view, and its routers.
func (u *Uplink) View() (uint64, ring.Ring) {
	u.core.mu.Lock()
	defer u.core.mu.Unlock()
	return u.core.fleet.adopted.hash, u.core.fleet.adopted.ring
}

// Published returns the number of calls of [Uplink.Publish].
func (u *Uplink) Published() uint64 { return u.counters.published.Load() }

// Latency returns the times from the publish of each broadcast until it reached this edge,
// since the last call of Latency.
func (u *Uplink) Latency() latency.Interval { return u.counters.latency.Take() }

// Ready reports whether this edge can serve clients. The edge becomes ready when all
// reachable owners have received its topics. It stays ready while it can reach at least
// one owner.
func (u *Uplink) Ready() bool {
	u.core.mu.Lock()
	defer u.core.mu.Unlock()
	return u.core.reach.ready
}

// Unreachable returns the sorted ids of the owners that this edge could not reach for
// [OwnerTimeout], and the time of the last change of this list. The caller must not
// change the slice.
func (u *Uplink) Unreachable() (routers []string, changed time.Time) {
	u.core.mu.Lock()
	defer u.core.mu.Unlock()
	return u.core.reach.unreachable, u.core.reach.changed
}

// Routers returns the known routers. The slice belongs to the caller.
func (u *Uplink) Routers() []cluster.Member { return u.core.members(cluster.RoleRouter) }

// Owner returns the id of the router that owns a topic under the adopted view, or "" if
// there is none.
func (u *Uplink) Owner(topic string) string {
	_, view := u.View()
	return view.Owner(topic)
}

// PresenceMembers returns the presence instances in the views of the routers.
func (u *Uplink) PresenceMembers() []cluster.Member { return u.core.members(cluster.RolePresence) }

// Run manages the streams until ctx ends. Then it waits up to one second for the
// responses to publishes. All remaining publishes fail with [channel.ErrUnavailable].
func (u *Uplink) Run(ctx context.Context, local Local) error {
	unregister, err := u.counters.observe(u.deps.Meter, u.core)
	if err != nil {
		return err
	}
	defer unregister()

	m := &manager{uplink: u, local: local, links: map[target]*link{}}
	// The links outlast ctx, because they must still carry the last responses.
	runCtx := context.WithoutCancel(ctx)
	ticker := time.NewTicker(TickInterval)
	defer ticker.Stop()
	var fx effects

	for ctx.Err() == nil {
		u.prober.reconcile(ctx)
		m.reconcile(runCtx)
		select {
		case <-ctx.Done():
		case <-u.core.fleet.changed:
		case <-ticker.C:
			u.deps.Limits.ReachedInTotal(steps.UplinkQueue, uint64(max(u.counters.overloaded.Load(), 0)))
			// The time from the ticker can be from before a pause of the process, and would hide that pause.
			u.core.tick(time.Now(), &fx)
			u.apply(&fx, local, nil)

			refetchIsDue := u.refetches.take(time.Now())
			if refetchIsDue {
				u.deps.Log.Warn("an absent router may have accepted messages, so clients of topics without a history rejoin")
				u.running.Go(local.Doubt)
			}
		}
	}

	u.core.close(&fx)
	u.apply(&fx, local, nil)

	ticker.Reset(stopPollInterval)
	deadline := time.Now().Add(stopTimeout)
	for !u.core.finished() && time.Now().Before(deadline) {
		<-ticker.C
	}
	m.stop()
	return nil
}

const (
	stopTimeout      = time.Second          // the maximum time that a stopping uplink waits for responses
	stopPollInterval = 5 * time.Millisecond // the time between two checks for these responses
)

const missedMessages = "The edge may have missed messages, so clients of topics without a history had to rejoin."

// apply applies and clears fx. The core's lock must not be held. watch is the loop of the caller, or nil.
func (u *Uplink) apply(fx *effects, local Local, watch *proc.Loop) {
	for _, result := range fx.answered {
		u.counters.recordPublish(result.err, result.publishedUs)
		result.done(result.err)
	}
	for _, done := range fx.flushed {
		done()
	}
	for _, result := range fx.confirmed {
		watch.Begin()
		local.Confirm(result.topic, result.err)
	}

	// Work for all topics would hold up deliveries here, or the next tick, which would take that for a pause.
	if fx.announcing {
		u.running.Go(u.core.announceRest)
	}
	if lost := fx.lost; lost != nil {
		u.deps.Log.Warn("topic owner was unreachable, closing channels",
			"cause", fmt.Sprint("no stream to it for ", OwnerTimeout))
		u.deps.Pauses.Blame(missedMessages)
		u.running.Go(func() { local.Fail(lost) })
	}
	for _, g := range fx.gaps {
		u.deps.Log.Warn("messages may be missing, so clients rejoin unless a history has them", "cause", g.why)
		if !g.crashed {
			u.deps.Pauses.Blame(missedMessages)
		}
		u.running.Go(func() { local.Interrupt(g.match, g.ended, g.crashed) })
	}
	if fx.lostAll != nil {
		u.absences.lostAll(*fx.lostAll, time.Now())
	}
	if fx.doubt {
		now := time.Now()
		u.refetches.reported(now, now)
	}
	if !fx.doubtUpTo.IsZero() {
		u.refetches.reported(fx.doubtUpTo, time.Now())
	}

	fx.reset()
}

// overrides returns what the edge knows of the operators' decisions, or nil.
func (u *Uplink) overrides() *fleetv1.Overrides {
	if u.deps.Overrides == nil {
		return nil
	}
	return u.deps.Overrides.Overrides()
}

// hello returns the first message to a router. router is "" for a bootstrap stream.
func (u *Uplink) hello(router string) *meshv1.Hello {
	return &meshv1.Hello{
		Id:          u.cfg.ID,
		Incarnation: u.cfg.Incarnation,
		Version:     u.cfg.Version,
		Bootstrap:   router == "",
		Received:    u.core.position(router),
	}
}
