package server

import (
	"sync"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/skein-mesh/skein/internal/choice"
	"github.com/skein-mesh/skein/pkg/queue"
	fleetv1 "github.com/skein-mesh/skein/proto/gen/skein/fleet/v1"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
	"github.com/skein-mesh/skein/services/presence/balance"
)

// hintLease is how long hints are valid without a new step of the planner.
const hintLease = balance.Lease

// fleetState contains the load reports and the data for responses to edges. All streams
// share it.
//
// Each change of the planner begins a term. The hints always belong to the current term: a new term clears them,
// and those of a step that began in an earlier term are discarded.
type fleetState struct {
	// Static after construction.
	self string // id of this instance

	// mu guards the fields below. Only the queues of responses are locked under it.
	mu sync.Mutex

	// What edges and routers have reported.
	reports    balance.Reports
	attendance attendance
	drained    time.Time // of the last report of a draining edge with clients
	drainedIn  string    // the group of that edge

	// What the planner has decided.
	planner string          // its id
	term    uint64          // number of planners so far
	hints   map[string]hint // by edge id, of this term
	hinted  time.Time       // time of the planner's step

	// What operators have decided; see fleet_overrides.go.
	overrides *fleetv1.Overrides // the latest overrides, or nil; immutable
	rollout   rolloutWatch       // of the overrides
	watch     choice.Watch

	// The receivers of changes.
	responders map[uint64]responder // by number of the stream
	version    uint64               // of the reports, at the last change
	changed    chan struct{}        // closed and replaced when the edges, the planner or the overrides change
}

// hint is valid for one incarnation of an edge, because its totals restart at 0 with the
// next one.
type hint struct {
	*meshv1.Hint

	incarnation uint64
}

// responder is a stream that responds to the reports of an edge.
type responder struct {
	edge  string
	queue *queue.Queue[struct{}] // an item requests a response before the next heartbeat
}

func newFleetState(self string) *fleetState {
	return &fleetState{self: self, responders: map[uint64]responder{}, changed: make(chan struct{})}
}

// openStream returns the number of a new stream of reports.
func (b *fleetState) openStream() uint64 {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.reports.Open()
}

// addResponder registers the response queue of an edge's stream, and requests the first
// response.
func (b *fleetState) addResponder(stream uint64, id string, q *queue.Queue[struct{}]) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.responders[stream] = responder{id, q}
	_ = q.Push(struct{}{}) // the queue is empty
}

// storeReport takes ownership of a report: it completes e with its group and the shared overrides, and keeps it. If the
// report has newer overrides, fleetState adopts them.
func (b *fleetState) storeReport(stream uint64, e *fleetv1.Edge) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	defer b.notifyIfReportsChanged()

	order := choice.Compare(e.GetOverrides(), b.overrides)
	if order == 0 {
		e.Overrides = b.overrides // one shared copy for all reports
	}

	// Edges without a group can be part of a first deployment, so they get their name here.
	e.Group = choice.GroupIn(choice.Later(b.overrides, e.GetOverrides()), e.GetGroup())
	if err := b.reports.Report(stream, e, time.Now()); err != nil {
		return err
	}

	if e.GetState() == fleetv1.EdgeState_EDGE_STATE_DRAINING && e.GetConnections() > 0 {
		b.drained, b.drainedIn = time.Now(), e.GetGroup()
	}

	b.attendance.hear(e, time.Now())
	b.rollout.hear(e, time.Now())
	if order > 0 {
		b.setOverrides(e.GetOverrides(), b.rollout.changedAt(e.GetOverrides(), time.Now()))
	}
	return nil
}

// storeAttached stores the edges that were attached to a router at the given time.
func (b *fleetState) storeAttached(ids []string, requested time.Time) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.attendance.list(ids, requested)
}

// closeStream removes a stream. With left, it also removes the edge, because the edge has
// stopped. Otherwise the edge vanishes if it does not connect again.
func (b *fleetState) closeStream(stream uint64, id string, left bool) {
	b.mu.Lock()
	defer b.mu.Unlock()

	delete(b.responders, stream)
	if left {
		b.reports.Leave(stream, id)
		b.notifyIfReportsChanged()
	} else {
		b.reports.Break(stream, id, time.Now())
	}
}

// expire removes expired reports. It returns when the next one expires, and a channel
// that is closed at the next change.
func (b *fleetState) expire(now time.Time) (time.Time, <-chan struct{}) {
	b.mu.Lock()
	defer b.mu.Unlock()
	next := b.reports.Expire(now)
	b.notifyIfReportsChanged()
	return next, b.changed
}

// setPlanner starts a new term, and removes the hints of the previous planner.
func (b *fleetState) setPlanner(id string) {
	b.mu.Lock()
	defer b.mu.Unlock()

	if b.planner != id {
		b.planner = id
		b.hints = nil
		b.term++
		b.notify()
	}
}

// currentPlanner returns the id of the planner, or "", and its term.
func (b *fleetState) currentPlanner() (id string, term uint64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.planner, b.term
}

// sample returns the fleet for the planner, and the term. It returns false if another
// instance is the planner.
func (b *fleetState) sample(now time.Time) (s balance.Sample, term uint64, leads bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.planner != b.self {
		return balance.Sample{}, b.term, false
	}

	f := b.attendance.fleet(b.reports.Edges(now), now)
	inEffect, _ := b.inEffect(f, now)
	s = balance.Sample{At: now, Edges: f.Edges, Overrides: inEffect, Drained: b.drained, DrainedGroup: b.drainedIn}
	s.ChosenMayServe = b.watch.MayServe(choice.Of(inEffect), f, now)

	return s, b.term, true
}

// storeHints stores the hints that a planner computed from a sample, unless its term has
// ended. Edges with a changed hint get a response immediately.
func (b *fleetState) storeHints(term uint64, s balance.Sample, hints map[string]*meshv1.Hint) {
	b.mu.Lock()
	defer b.mu.Unlock()

	if b.term != term {
		return
	}

	before := b.hints
	b.hints = map[string]hint{}
	b.hinted = s.At
	for _, e := range s.Edges {
		if h := hints[e.GetId()]; h != nil {
			b.hints[e.GetId()] = hint{h, e.GetIncarnation()}
		}
	}

	for _, a := range b.responders {
		if !proto.Equal(before[a.edge].Hint, b.hints[a.edge].Hint) {
			_ = a.queue.Push(struct{}{}) // full: a response is already pending
		}
	}
}

// response returns the current response for the edge of a stream.
func (b *fleetState) response(stream uint64) *meshv1.ReportResponse {
	b.mu.Lock()
	defer b.mu.Unlock()

	r := &meshv1.ReportResponse{
		LeaseMs: uint32(balance.Lease / time.Millisecond), Elected: b.planner, Instance: b.self, Overrides: b.overrides,
	}

	now := time.Now()
	id := b.responders[stream].edge
	h := b.hints[id]
	if h.Hint == nil || now.Sub(b.hinted) >= hintLease {
		return r
	}
	if e := b.reports.Reported(stream, id, now); e.GetIncarnation() == h.incarnation {
		r.Hint = h.Hint
	}
	return r
}

// snapshot returns the edges, the planner, and a channel that is closed when one of them
// changes.
func (b *fleetState) snapshot() ([]*fleetv1.Edge, string, <-chan struct{}) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.reports.Edges(time.Now()), b.planner, b.changed
}

// unheard returns the edges that run, but are missing from the given reports.
func (b *fleetState) unheard(edges []*fleetv1.Edge) []*fleetv1.UnheardEdge {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.attendance.unheard(edges)
}

// vanished returns the edges that stopped reporting without draining.
func (b *fleetState) vanished(now time.Time) []balance.Vanished {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.reports.Vanished(now)
}

// notifyIfReportsChanged wakes up readers if the reports have changed. The caller holds mu.
func (b *fleetState) notifyIfReportsChanged() {
	if v := b.reports.Version(); v != b.version {
		b.version = v
		b.notify()
	}
}

// notify wakes up readers. The caller holds mu.
func (b *fleetState) notify() {
	close(b.changed)
	b.changed = make(chan struct{})
}
