package router

import (
	"context"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc/codes"
	healthv1 "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/status"

	"github.com/skein-mesh/skein/internal/cluster"
	"github.com/skein-mesh/skein/internal/pump"
	"github.com/skein-mesh/skein/internal/wait"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
	"github.com/skein-mesh/skein/services/router/internal/exchange"
	"github.com/skein-mesh/skein/services/router/internal/ownership"
)

// Timeouts for joining and leaving.
const (
	JoinTime   = 3 * time.Second // joining: until edges and routers are connected
	LeaveTime  = 5 * time.Second // leaving: until edges and routers use the new owners
	knowTime   = time.Second     // leaving: until the exchange has the new state
	gossipTime = 2 * time.Second // leaving: until the fleet has received the change

	// pollInterval is the time between two checks of a condition, as in [Router.await].
	pollInterval = 20 * time.Millisecond
	// longestSleep is the most that one sleep of [Router.await] counts towards its timeout.
	longestSleep = 500 * time.Millisecond

	goAwayTime = 200 * time.Millisecond // leaving: until callers have received GOAWAY
	// dismissTime is the time for callers to disconnect. gRPC waits 5 s for a client that does not
	// confirm the GOAWAY, as an idle one of Python may, and closes the connection a second later.
	dismissTime = handshakeTime + 7*time.Second

	idInterval       = time.Second // between two checks for another process with the same id
	strandedInterval = time.Minute // between two warnings of a router that finds no fleet
)

// runLifecycle lets this router join, serve, and leave when ctx ends. A router that turns out to be
// unreachable joins again.
func (r *Router) runLifecycle(ctx context.Context) error {
	started := sync.OnceFunc(func() { close(r.started) })
	for ctx.Err() == nil {
		began := time.Now()
		r.join(ctx, started)
		r.awaitStore(ctx)
		if err := r.serveFleet(ctx, began); err != nil {
			return err
		}
	}

	r.setReady(false)
	return r.leave(context.WithoutCancel(ctx))
}

// serveFleet changes between ready and standby until ctx ends, or this router must join again.
func (r *Router) serveFleet(ctx context.Context, began time.Time) error {
	for ctx.Err() == nil {
		state := r.dueState()
		r.logStandby(ctx, state)
		if err := r.become(state); err != nil {
			return err
		}
		r.setReady(true)
		if state == ownership.StateReady {
			r.deps.Telemetry.Log.InfoContext(ctx, "ready", "after", time.Since(began))
		}

		began = time.Now()
		reachable := r.watch(ctx, state)
		if !reachable {
			return r.become(ownership.StateJoining)
		}
	}
	return nil
}

// join returns when this router can deliver to all edges, as far as it can know.
//
// A router that finds no ready router cannot tell a first start from a restart. So it gives running
// routers and edges the time to find it. It waits beyond [JoinTime], without a timeout, in three cases:
//   - It is stranded: it knows no other member although some may be running, and no edge has attached.
//   - It is outside: all edges that call it serve another group of routers.
//   - It is unknown: routers that gossip lists have not connected to it, and would keep the topics that it takes.
func (r *Router) join(ctx context.Context, started func()) {
	log := r.deps.Telemetry.Log
	began := time.Now()
	membership := r.deps.Membership
	seeks := membership.Gossip() != nil // it has to find the other members in a network
	stranded := func() bool { return membership.Stranded() && len(r.exchange.Edges()) == 0 }
	prepared := func() bool {
		found := !seeks || r.exchange.View().GetHash() != 0 // the hash is 0 while no router is ready
		if !found {
			found = time.Since(began) >= ownership.GatherTime && !membership.Stranded()
		}
		return found && !r.split.Outside() && r.deps.Joined() && r.mesh.Prepared() && r.sites.ready()
	}

	joined := r.await(ctx, JoinTime, prepared)
	started()

	mayServe := func() bool {
		r.unknown.Store(r.unknownToPeers())
		return !stranded() && !r.split.Outside() && !r.unknown.Load()
	}
	for !joined && ctx.Err() == nil && !mayServe() {
		unknown := r.unknown.Load()
		if unknown {
			log.WarnContext(ctx, "other routers have not connected to this one, owning no topics until they do; check grpc-advertise and the firewall",
				"address", r.deps.Membership.Self().Address)
		} else if stranded() {
			log.WarnContext(ctx, "no seed responds, refusing publishes until a router or an edge connects; check the option join")
		}

		// The router reports ready while it waits, because the other processes may start only after it, or find only
		// ready routers. The exception is a router that others fail to reach at an address of its own machine: its
		// readiness would only let a rolling restart go on to the next router.
		r.setReady(!unknown || !r.reachedDirectly(ctx))
		allowed := r.await(ctx, strandedInterval, mayServe)
		if allowed {
			began = time.Now()
			joined = r.await(ctx, JoinTime, prepared)
		}
	}

	r.unknown.Store(false)
	r.awaitSlowProcesses(ctx, min(time.Since(began), JoinTime))
	joined = joined || prepared()
	if !joined && ctx.Err() == nil {
		log.WarnContext(ctx, "join timeout reached, serving without some edges or routers", "waited", time.Since(began), "unreachable", r.exchange.Suspects())
	}
}

// watch returns when ctx ends, when another state is due, or when the first contact with other routers fails.
// While it has a [cluster.Successor], it is not ready and accepts no streams.
func (r *Router) watch(ctx context.Context, state ownership.State) (reachable bool) {
	contact := firstContact{router: r}
	interval := idInterval
	if state == ownership.StateStandby { // the topics may have lost their last owner
		interval = pollInterval
	}

	replaced := false
	for replaced || r.dueState() == state {
		if !wait.Sleep(ctx, interval) {
			break
		}
		if !replaced && contact.failed() {
			return false
		}

		other, hasSuccessor := cluster.Successor(r.deps.Membership.Members(), r.deps.Membership.Self())
		if hasSuccessor == replaced {
			continue
		}

		replaced = hasSuccessor
		if replaced {
			r.deps.Telemetry.Log.ErrorContext(ctx, "router stopped serving: another process has the same id and started later; give each process its own id",
				"id", other.ID, "other", other.Address)
			wait.Sleep(ctx, idInterval) // messages that it has ordered must still arrive, because edges do not continue streams of an earlier process
			r.streams.Refuse(errReplaced)
		} else {
			r.deps.Telemetry.Log.InfoContext(ctx, "router resumed serving: the other process with the same id has ended", "id", r.deps.Membership.Self().ID)
			r.streams.Refuse(nil)
		}

		r.setReady(!replaced)
	}
	return true
}

var errReplaced = status.Error(codes.Unavailable, "another router has the same id and started later; connect to that router")

// endTime is the maximum time for streams to end. A stream whose receiver does not read
// ends only when the server stops.
const endTime = time.Second

// endStreams closes all streams when ctx ends, and waits up to endTime. This must happen
// before the links to other routers end. Otherwise the exchange would send the edges a
// view without other routers.
func (r *Router) endStreams(ctx context.Context) error {
	<-ctx.Done()
	r.streams.Refuse(pump.ErrLeaving)
	r.await(context.WithoutCancel(ctx), endTime, func() bool { return r.streams.Len() == 0 })
	return nil
}

// leave hands over the topics to the other routers, and returns when no process needs
// this router any more.
func (r *Router) leave(ctx context.Context) error {
	log := r.deps.Telemetry.Log
	began := time.Now()
	r.sessions.Leave(ctx)

	isLast := func() bool { return !slices.ContainsFunc(r.otherRouters(), ownsTopics) }
	edgeTime := LeaveTime
	slowEdgeTime := r.timeout.PlannedWait()
	if r.inner == nil && isLast() {
		responded := r.awaitResponses(ctx)
		if !responded {
			edgeTime, slowEdgeTime = knowTime, knowTime // the silent edges have had their time
		}
	}

	last := isLast()
	switch {
	case r.inner != nil: // the only edge has stopped, and its clients wait for the next process
		r.handlers.Finish()
		r.closePort(ctx, 2*goAwayTime)
	case last: // no other router can order the broadcasts of handlers and backends
		r.handlers.Finish()
		r.awaitEdges(ctx, edgeTime)
		r.dismissCallers(ctx, dismissTime)
	}

	r.edges.Leave()
	if err := r.become(ownership.StateLeaving); err != nil {
		return err
	}
	r.await(ctx, knowTime, func() bool { return r.stateInView() == meshv1.State_STATE_LEAVING && r.edges.Idle() })
	r.exchange.HandOver()
	handedOver := time.Now()
	r.awaitHistories(ctx)

	// An edge that has detached gets the time to return for its last messages, unless the port is closed. Only attached edges have a queue.
	canLeave := func() bool {
		if r.exchange.CanLeave() {
			return true
		}
		return last && len(r.edges.Queued()) == 0
	}
	left := r.await(ctx, max(LeaveTime, r.timeout.Extend(LeaveTime)-time.Since(handedOver)), canLeave)
	if !last {
		left = r.awaitSlowEdges(ctx, slowEdgeTime-time.Since(handedOver), r.edgesBehind)
		if left { // an edge that has just caught up may still publish here
			left = r.await(ctx, knowTime, canLeave)
		}
	}

	if left {
		log.InfoContext(ctx, "router left", "after", time.Since(began))
	} else {
		log.WarnContext(ctx, "leave timeout reached, stopping although some edges or routers may still publish here", "after", time.Since(began))
	}

	if r.sites != nil && !last {
		r.sites.state.Leave()
	}

	r.handlers.Finish()
	if !last {
		r.dismissCallers(ctx, dismissTime)
	}
	r.backends.Refuse()
	r.await(ctx, knowTime, r.backends.Idle)

	ctx, cancel := context.WithTimeout(ctx, gossipTime)
	defer cancel()
	if err := r.deps.Membership.Leave(ctx); err != nil {
		log.WarnContext(ctx, "leaving the gossip cluster failed, other processes will detect it by timeout", "error", err)
	}
	return nil
}

// awaitEdges waits until each edge that has topics responds. An edge with a broken stream must
// return for its last messages before the port closes.
func (r *Router) awaitEdges(ctx context.Context, limit time.Duration) {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()

	absent := func(e exchange.EdgeInfo) bool {
		if e.Interests == 0 && !e.Connected {
			return false
		}
		return !r.responds(ctx, e.Hello.GetId())
	}
	r.await(ctx, limit, func() bool { return !slices.ContainsFunc(r.exchange.Edges(), absent) })
}

// handshakeTime is how long a connection may delay the stop of a router with its handshake.
const handshakeTime = time.Second

// dismissCallers closes the gRPC port and sends GOAWAY, after which every gRPC library makes its
// calls elsewhere. The router serves all calls that still arrive, until the callers have
// disconnected. The streams of edges and routers stay open.
func (r *Router) dismissCallers(ctx context.Context, limit time.Duration) {
	r.draining.Go(r.server.GracefulStop)
	gone := func() bool { return r.callers.Gone(min(handshakeTime, limit/2)) }

	// A stream keeps its connection open. It ends only after the GOAWAY, so that its next attempt goes elsewhere.
	end := time.Now().Add(limit)
	for {
		allGone := r.await(ctx, goAwayTime, gone)
		if allGone {
			return
		}
		if time.Now().After(end) {
			r.deps.Telemetry.Log.WarnContext(ctx, "stopping although some backends are still connected, their calls may fail", "waited", limit)
			r.callers.Disconnect() // or each later step of the stop would wait for them again
			return
		}
		r.callers.Streams.End(pump.ErrLeaving)
	}
}

// become enters a state, and announces it with the name that gossip has for it.
func (r *Router) become(s ownership.State) error {
	listed := cluster.StateJoining
	switch s {
	case ownership.StateJoining, ownership.StateStandby:
	case ownership.StateReady:
		listed = cluster.StateReady
	case ownership.StateLeaving:
		listed = cluster.StateLeaving
	}

	r.status.Enter(s)
	return r.deps.Membership.SetState(listed)
}

func (r *Router) setReady(yes bool) {
	r.ready.Store(yes)

	status := healthv1.HealthCheckResponse_NOT_SERVING
	if yes {
		status = healthv1.HealthCheckResponse_SERVING
	}
	r.health.SetServingStatus("", status)
	if r.inner != nil {
		r.inner.health.SetServingStatus("", status)
	}
}

// stateInView returns the state of this router in the view of the exchange.
func (r *Router) stateInView() meshv1.State {
	self := r.deps.Membership.Self().ID
	for _, m := range r.exchange.View().GetMembers() {
		if m.GetRole() == meshv1.Role_ROLE_ROUTER && m.GetId() == self {
			return m.GetState()
		}
	}
	return meshv1.State_STATE_UNSPECIFIED
}

// await waits until done returns true, but at most for limit. It returns the last result.
// A pause of this process extends the limit, because the responses that arrived meanwhile are still unread.
func (r *Router) await(ctx context.Context, limit time.Duration, done func() bool) bool {
	end := time.Now().Add(limit)
	for {
		if done() {
			return true
		}

		slept := time.Now()
		if slept.After(end) || !wait.Sleep(ctx, pollInterval) {
			return false
		}
		end = end.Add(max(time.Since(slept)-longestSleep, 0))
	}
}
