package exchange

import (
	"cmp"

	"github.com/skein-mesh/skein/services/router/internal/fanout"
	"github.com/skein-mesh/skein/services/router/internal/ownership"
	"github.com/skein-mesh/skein/services/router/internal/publish"
	"github.com/skein-mesh/skein/services/router/internal/route"
	"github.com/skein-mesh/skein/services/router/internal/topiclog"
)

// Exchange is the state of one router. It passes each event to the parts that decide about ownership, routing,
// histories and receivers. All its methods, and those of its exported fields, may be called concurrently.
type Exchange struct {
	// Static after construction. None of these parts knows the exchange.
	Absence     *Absence
	Disconnects *Disconnects
	Histories   *Histories
	Traffic     *Traffic
	pipeline    *pipeline

	opts   Options
	hung   chan struct{}
	budget publish.Budget // needs no lock

	*locks // guards the fields below

	peers     publish.Peers       // shared with the parts below
	inbound   map[string]*Inbound // the current stream of each peer, by its id
	members   *ownership.Members
	isolation *ownership.Isolation
	absence   *ownership.Absence
	standby   *ownership.Standby
	owners    *ownership.Owners
	fences    *ownership.Fences
	routes    *route.Table
	logs      *topiclog.Logs
	audience  fanout.Audience

	// handedOver is set once this leaving router may release its topics.
	handedOver bool
	// releasing is set while the release of the current view is due, but its fence has not been sent, because appends
	// for topics that have moved away are still running.
	releasing bool
}

// New returns an exchange with an empty view. It does not even contain this router.
func New(opts Options) *Exchange {
	x := &Exchange{
		Traffic: &Traffic{},
		opts:    opts,
		hung:    make(chan struct{}, 1),
		peers:   publish.Peers{},
		inbound: map[string]*Inbound{},
	}
	x.locks = newLocks(&opts, x.rejoin, x.converge)
	x.budget.Limit = int64(cmp.Or(opts.BufferBytes, DefaultBufferBytes))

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

	p := &pipeline{
		locks: x.locks, opts: &x.opts, members: x.members, audience: x.audience, fences: x.fences, traffic: x.Traffic,
	}
	x.logs = topiclog.New(topiclog.Config{
		Limits: opts.History, Rules: opts.HistoryRules, MemoryBytes: opts.HistoryBytes,
		Store: opts.Store, Sites: opts.Bridge, Trace: opts.Trace,
		Members: x.members, Owners: x.owners, Peers: x.peers, Budget: &x.budget, Subscribers: x.audience,
		Now: opts.Now, Wake: x.wake, Lock: x.inGroup, Deliver: p.deliver, Done: p.notDelivered,
		Superseded: x.absence.Superseded,
	})
	x.routes = route.New(route.Config{
		Owners: x.owners, Peers: x.peers, Budget: &x.budget, Chains: &p.chains, Now: opts.Now, Wake: x.wake,
		Hopeless: x.isolation.Hopeless, HasHistory: x.logs.Has, LogReady: x.logs.Ready, LogAppends: x.logs.Appends,
		Trace: p.traceForward, Order: p.order, Done: p.acknowledge, Self: x.members.Self,
		Timeout: opts.FailureTimeout,
	})
	p.logs, p.routes = x.logs, x.routes
	x.pipeline = p

	x.Absence = &Absence{locks: x.locks, state: x.absence, members: x.members}
	x.Disconnects = &Disconnects{locks: x.locks, site: opts.Site, edges: x.audience.Edges, owners: x.owners, peers: x.peers}
	x.Histories = &Histories{
		locks: x.locks, opts: &x.opts, logs: x.logs, members: x.members, owners: x.owners, peers: x.peers,
		routes: x.routes, fences: x.fences, edges: x.audience.Edges,
	}
	return x
}

// converge lets each part draw the consequences of a change, in the order in which they depend on
// each other. So no part has to notify another one. It reports whether a part waits for a timeout.
func (x *Exchange) converge() (waits bool) {
	now := x.opts.Now()

	// Suspects that have reconnected are admitted first, because both the isolation and the view depend on who is still
	// excluded.
	rejoining := x.members.Rejoin(x.audience.Edges.Attached(), now)
	attached := x.audience.Edges.Attached()
	preparedToResume := x.owners.Isolated && x.members.Prepared(attached)
	x.owners.Isolated = x.isolation.Update(attached, x.audience.Edges.Connected(), preparedToResume, now)
	x.owners.Tolerated = x.isolation.Tolerated()
	x.updateView(now)

	// An absent router may still accept messages that the histories here lack. Their epochs then end, so that
	// subscribers refetch their state. That must precede further publishes and handovers.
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
	return rejoining || ownersChanging || x.fences.Open() || x.routes.Waits()
}

// NeedsTick delivers when [Exchange.Tick] must be called every [TickInterval].
func (x *Exchange) NeedsTick() <-chan struct{} { return x.needsTick }

// Tick handles all timeouts, and takes the next step of the work that package stepwise divides. If it returns
// true, call it again after [TickInterval], otherwise after [IdleInterval].
func (x *Exchange) Tick() bool {
	x.begin()
	now := x.opts.Now()
	x.Traffic.advance(now)
	x.pipeline.flood(x.routes.Expire(now))
	edgesWait := x.audience.Edges.Tick(now)
	logsWait := x.logs.Tick(now)
	waits := x.commit()

	var headsWait bool
	x.exclusively(func() { headsWait = x.logs.Announce() })
	return waits || edgesWait || logsWait || headsWait
}
