package exchange

import (
	"cmp"
	"sync"
	"sync/atomic"

	"github.com/skein-mesh/skein/internal/tally"
	"github.com/skein-mesh/skein/internal/wait"
	"github.com/skein-mesh/skein/pkg/ring"
	"github.com/skein-mesh/skein/services/router/internal/fanout"
	"github.com/skein-mesh/skein/services/router/internal/ownership"
	"github.com/skein-mesh/skein/services/router/internal/publish"
	"github.com/skein-mesh/skein/services/router/internal/route"
	"github.com/skein-mesh/skein/services/router/internal/topiclog"
)

// Exchange is the state of one router. It passes each event to the parts that decide about ownership, routing,
// histories and receivers, and provides their locks. All methods may be called concurrently.
//
// There are two kinds of work:
//   - Work on one topic, such as a publish, runs in inGroup. It shares mu, and then takes the lock of the topic's
//     group. The view and the streams cannot change meanwhile, so a fence follows every delivery that began earlier.
//   - A change that can affect all topics runs between begin and commit, which hold mu exclusively. The event only
//     records a fact, and commit draws the consequences before the next publish can see it.
type Exchange struct {
	// Static after construction.
	opts      Options
	needsTick chan struct{}
	hung      chan struct{}

	// Work on one topic shares mu, and holds the lock of its group. All other changes hold mu
	// exclusively.
	mu     sync.RWMutex
	groups [ring.Groups]*group

	peers     publish.Peers       // shared with the parts below
	inbound   map[string]*Inbound // the current stream of each peer, by its id
	members   *ownership.Members
	isolation *ownership.Isolation
	absence   *ownership.Absence
	standby   *ownership.Standby
	owners    *ownership.Owners
	fences    *ownership.Fences
	watchdog  ownership.Watchdog
	routes    *route.Table
	chains    publish.Chains
	logs      *topiclog.Logs
	audience  fanout.Audience

	// handedOver is set once this leaving router may release its topics.
	handedOver bool
	// releasing is set while the release of the current view is due, but its fence has not been sent, because appends
	// for topics that have moved away are still running.
	releasing bool
	// rulesReloaded is set once the rules for histories have changed since the start.
	rulesReloaded bool

	// These need no lock.
	budget     publish.Budget
	traffic    trafficSampler
	tallies    tally.List
	lastActive atomic.Int64 // when this router last handled a publish while leaving, in nanoseconds since 1970
}

// group has the lock and the counters of a group of topics. The lock also guards what the parts keep for these topics.
// Code that holds Exchange.mu exclusively does not need it. Without [Options.Parallel], all topics share one group.
type group struct {
	mu         sync.Mutex
	publishes  [sources]uint64
	rejected   uint64
	registered uint64
	delivered  fanout.Count
}

// New returns an exchange with an empty view. It does not even contain this router.
func New(opts Options) *Exchange {
	x := &Exchange{
		opts:      opts,
		needsTick: make(chan struct{}, 1),
		hung:      make(chan struct{}, 1),
		peers:     publish.Peers{},
		inbound:   map[string]*Inbound{},
	}
	for i := range x.groups {
		x.groups[i] = x.groups[0]
		if i == 0 || opts.Parallel {
			x.groups[i] = &group{}
		}
	}
	x.budget.Limit = int64(cmp.Or(opts.BufferBytes, DefaultBufferBytes))

	x.watchdog.Suspended = opts.Suspended
	x.watchdog.Timeout = opts.FailureTimeout
	x.watchdog.Off = opts.Status != nil && opts.Status.Sole
	x.watchdog.Check(opts.Now())

	x.members = ownership.NewMembers(opts.ID, x.peers)
	x.members.Now = opts.Now
	x.members.Timeout = opts.FailureTimeout
	x.owners = ownership.NewOwners(opts.ID, x.peers)
	x.isolation = ownership.NewIsolation(x.members)
	x.absence = ownership.NewAbsence(x.members, x.owners)
	x.standby = ownership.NewStandby(x.members, x.owners)

	x.audience = fanout.NewAudience(x.members, x.owners, x.peers)
	x.audience.Backends.Cuts.Lock = x.exclusively
	x.fences = ownership.NewFences(x.audience.Edges, x.audience.Routers)

	logs := topiclog.Config{
		Limits: opts.History, Rules: opts.HistoryRules, MemoryBytes: opts.HistoryBytes,
		Store: opts.Store, Sites: opts.Bridge, Trace: opts.Trace,
		Members: x.members, Owners: x.owners, Peers: x.peers, Budget: &x.budget, Subscribers: x.audience,
		Now: opts.Now, Wake: x.wake, Lock: x.inGroup, Deliver: x.deliver, Done: x.notDelivered,
		Superseded: x.absence.Superseded,
	}
	x.logs = topiclog.New(logs)

	x.routes = route.New(route.Config{
		Owners: x.owners, Peers: x.peers, Budget: &x.budget, Chains: &x.chains, Now: opts.Now, Wake: x.wake,
		Hopeless: x.isolation.Hopeless, HasHistory: x.logs.Has, LogReady: x.logs.Ready, LogAppends: x.logs.Appends,
		Trace: x.opts.traceForward, Order: x.order, Done: x.acknowledge, Self: x.members.Self,
		Timeout: opts.FailureTimeout,
	})
	return x
}

// inGroup calls do with the lock of a group.
//
// If the process has hung, other routers may have taken over its topics, and do must not act on the old view. The next
// tick would be too late, so an empty change lets begin give up the topics first.
func (x *Exchange) inGroup(group int, do func()) {
	now := x.opts.Now()
	x.mu.RLock()
	if x.watchdog.Overdue(now) {
		x.mu.RUnlock()
		x.begin()
		x.commit()
		x.mu.RLock()
	}
	defer x.mu.RUnlock()

	g := x.groups[group]
	g.mu.Lock()
	defer g.mu.Unlock()
	do()
}

// exclusively calls do while no other call uses the exchange. It is for changes that need no commit.
func (x *Exchange) exclusively(do func()) {
	x.mu.Lock()
	defer x.mu.Unlock()
	do()
}

// begin begins a change that can affect all topics. The caller ends it with commit.
func (x *Exchange) begin() {
	x.mu.Lock()
	if x.watchdog.Check(x.opts.Now()) {
		x.rejoin()
	}
}

// commit lets each part draw the consequences of a change, in the order in which they depend on
// each other. So no part has to notify another one. It releases the lock that begin took, and reports
// whether a part waits for a timeout, and therefore needs ticks.
func (x *Exchange) commit() (waits bool) {
	defer x.mu.Unlock()
	now := x.opts.Now()

	// Suspects that have reconnected are admitted first, because both the isolation and the view depend on who is still
	// excluded.
	rejoining := x.members.Rejoin(x.audience.Edges.Attached(), now)
	attached := x.audience.Edges.Attached()
	preparedToResume := x.owners.Isolated && x.members.Prepared(attached)
	x.owners.Isolated = x.isolation.Update(attached, x.audience.Edges.Connected(), preparedToResume, now)
	x.owners.Tolerated = x.isolation.Tolerated()
	x.updateView(now)

	// An absent router may still accept messages that the histories here lack. A round ends their epochs, so that
	// subscribers refetch their state. It must precede further publishes and handovers.
	if x.audience.Edges.Broken() {
		x.absence.EdgeLost(now)
	}
	doubt := x.absence.Update(now)
	if doubt != ownership.DoubtNothing {
		x.logs.Doubt()
	}
	if doubt == ownership.DoubtAll {
		x.audience.Backends.Doubt(x.logs.Stored, x.absence.Notice(now).Explain())
	}

	if status := x.opts.Status; status != nil {
		x.members.Joined = status.State() != ownership.StateJoining
		x.standby.Update(status.Reach(), x.audience.Edges.Attached(), now)
		status.Set(x.absence.Notice(now), x.standby.Active())
		status.SetSuspect(x.members.Suspected())
	}

	// The release follows the view that it is for. It opens a fence, which is complete at once without receivers.
	x.release(now)
	x.owners.Converge(now)
	x.fences.Complete(now)

	// Sync decides which edges are synced under the new view. Without it, Drain would skip an edge that has yet to
	// register a topic.
	x.audience.Edges.Sync()

	// Backend subscriptions are confirmed only after routers that are cut off have had the time to stop ordering. A
	// backend could otherwise miss a message from the other side of a partition.
	if x.members.Yielded(now) && !x.owners.Isolated {
		x.audience.Backends.Establish()
	}

	// Buffered publishes come last: they need their owner, their receivers and the history that they continue.
	x.logs.Transfer.Converge(now)
	x.routes.Drain()

	ownersChanging := !x.members.Yielded(now) || x.releasing || !x.owners.Converged()
	waits = rejoining || ownersChanging || x.fences.Open() || x.routes.Waits()
	if waits {
		x.wake()
	}
	return waits
}

// NeedsTick delivers when [Exchange.Tick] must be called every [TickInterval].
func (x *Exchange) NeedsTick() <-chan struct{} { return x.needsTick }

// Tick handles all timeouts, and takes the next step of the work that package stepwise divides. If it returns
// true, call it again after [TickInterval], otherwise after [IdleInterval].
func (x *Exchange) Tick() bool {
	x.begin()
	now := x.opts.Now()
	x.traffic.Advance(now)
	x.flood(x.routes.Expire(now))
	edgesWait := x.audience.Edges.Tick(now)
	logsWait := x.logs.Tick(now)
	waits := x.commit()

	var headsWait bool
	x.exclusively(func() { headsWait = x.logs.Announce() })
	return waits || edgesWait || logsWait || headsWait
}

// wake requests calls of Tick.
func (x *Exchange) wake() {
	wait.Wake(x.needsTick)
}
