// Package route decides where a publish is ordered: here, or at the owner of its topic. If
// neither is possible yet, it buffers the publish. The publishes of one sender to one topic
// keep their order.
//
// Methods that handle one publish need the lock of its group. The others need exclusive
// access.
package route

import (
	"cmp"
	"sync/atomic"
	"time"

	"github.com/skein-mesh/skein/internal/failure"
	"github.com/skein-mesh/skein/internal/stepwise"
	"github.com/skein-mesh/skein/pkg/ring"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
	"github.com/skein-mesh/skein/services/router/internal/ownership"
	"github.com/skein-mesh/skein/services/router/internal/publish"
)

// Maximum times for which a publish is buffered.
const (
	ParkTime      = 250 * time.Millisecond // a forwarded one, until this router owns its topic
	RouteTime     = 2 * time.Second        // without a reachable owner
	BufferTimeout = failure.Request        // in any case
)

const (
	// visitWork is the work of looking at a queue. Every change of the exchange drains the table, also each batch of a
	// handover, so a step visits fewer queues than its time would allow.
	visitWork = 4 * stepwise.Change
	// maxDrained is the maximum number of publishes that leave one queue in a step.
	maxDrained = int(stepwise.Step) / stepwise.Change
)

// Config connects a table to the rest of the router.
type Config struct {
	Owners  *ownership.Owners
	Peers   publish.Peers
	Budget  *publish.Budget
	Chains  *publish.Chains
	Timeout *failure.Timeout
	Now     func() time.Time
	Wake    func() // requests calls of Drain and Expire

	// Hopeless reports whether an isolation of this router has lasted so long that publishes should not wait.
	Hopeless   func(now time.Time) bool
	Self       func() ownership.State
	HasHistory func(topic string) bool
	// LogReady reports whether the log of a topic with a history takes messages.
	LogReady func(topic string) bool
	// LogAppends reports whether publishes that were ordered here still wait for their positions.
	LogAppends func(topic string) bool
	// Trace returns the broadcast to forward, and nil or a function for its outcome.
	Trace func(b *meshv1.Broadcast, owner string) (*meshv1.Broadcast, func(publish.Outcome))

	// A publish leaves the table through one of these, or through Expire.
	Order func(publish.Request)
	Done  func(publish.Request, publish.Outcome)
}

// Counts are totals since the start.
type Counts struct {
	Forwards, Buffered, Parked atomic.Uint64
	LinkFull, NoOwner          atomic.Uint64 // refusals
}

// Table has the publishes that are buffered or forwarded. Each of them is in one of three states:
//
//   - It is buffered while it can be neither ordered here nor sent to its owner.
//   - It is forwarded from when it is sent until the owner responds, or the link breaks. If it is safe to repeat, it
//     can then be buffered again, at its original place.
//   - It is parked if it came from a peer, and this router may not order it yet.
//
// Buffered and parked publishes count against the budget. A topic has a queue only while it has such publishes or
// forwards. All forwards of a topic are at one owner, because two owners could order them differently.
type Table struct {
	Counts Counts

	c       Config
	queues  [ring.Groups]map[string]*queue
	links   map[string]*link
	waiting atomic.Int64 // buffered and parked publishes

	draining, expiring stepwise.Groups // where the next calls of Drain and Expire continue
}

// queue has the publishes of one topic. Its two lists are independent, because they have no
// sender in common.
type queue struct {
	topic       string
	group       int
	target      string    // owner that received the unacknowledged forwards
	outstanding int       // number of these forwards
	arrivals    uint64    // number of the latest publish
	resumes     time.Time // when the buffered publishes continue after a failure of the store; zero without one
	buffered    []waiting // from edges, backends and sites
	parked      []waiting // from peers
}

type waiting struct {
	publish.Request

	number uint64    // in the order of arrival at its queue
	view   uint64    // that its peer had released when it was parked
	since  time.Time // when it was buffered first; zero if it never was
	reason string    // why the last attempt failed
}

// New returns an empty table.
func New(c Config) *Table { return &Table{c: c, links: map[string]*link{}} }

// Route orders, forwards or buffers a publish. The publish of a peer is never forwarded
// again: it is parked until this router owns the topic.
func (t *Table) Route(r publish.Request, fromPeer bool) {
	topic := r.Topic()
	q := t.queues[r.Group][topic]
	overtakesNone := q == nil || fromPeer && len(q.parked) == 0
	if overtakesNone && t.mayOrder(topic) { // the common case needs no allocation
		t.c.Order(r)
		return
	}

	if q == nil {
		q = &queue{topic: topic, group: r.Group}
	}
	q.arrivals++
	w := waiting{Request: r, number: q.arrivals}

	switch {
	case fromPeer:
		t.Counts.Parked.Add(1)
		w.view = t.c.Owners.ViewOf(r.Peer)
		t.buffer(&q.parked, w)
	case len(q.buffered) > 0: // w must not overtake them
		t.buffer(&q.buffered, w)
	default:
		sent := t.send(q, w)
		if !sent {
			t.buffer(&q.buffered, w)
		}
	}
	t.store(q)
}

func (t *Table) mayOrder(topic string) bool {
	return t.c.Owners.MayOrder(topic) && (!t.c.HasHistory(topic) || t.c.LogReady(topic))
}

// send orders or forwards w. It returns false if w has to wait.
func (t *Table) send(q *queue, w waiting) bool {
	owner := t.c.Owners.Ring.Owner(q.topic)
	earlierAtOtherOwner := q.outstanding > 0 && q.target != owner

	switch {
	case earlierAtOtherOwner: // w would overtake them
		return false
	case owner != t.c.Owners.Self && t.c.LogAppends(q.topic): // w would overtake those that were ordered here
		return false
	case t.c.Chains.Stops(w.Request):
		t.c.Done(w.Request, publish.Stopped())
	case t.links[owner] != nil:
		t.forward(q, w, owner)
	case t.mayOrder(q.topic):
		t.c.Order(w.Request)
	default:
		return false
	}
	return true
}

func (t *Table) buffer(list *[]waiting, w waiting) {
	fits := t.c.Budget.Take(w.Request)
	if !fits {
		t.c.Done(w.Request, publish.Outcome{Error: publish.Overloaded})
		return
	}

	t.Counts.Buffered.Add(1)
	t.waiting.Add(1)
	w.since = t.c.Now()
	*list = append(*list, w)
	t.c.Wake()
}

func (t *Table) pop(list *[]waiting) waiting {
	w := (*list)[0]
	(*list)[0] = waiting{}
	*list = (*list)[1:]
	t.c.Budget.Return(w.Request)
	t.waiting.Add(-1)
	return w
}

// store keeps q in the table for as long as it has publishes.
func (t *Table) store(q *queue) {
	switch {
	case q.outstanding == 0 && len(q.buffered) == 0 && len(q.parked) == 0:
		delete(t.queues[q.group], q.topic)
	case t.queues[q.group] == nil:
		t.queues[q.group] = map[string]*queue{q.topic: q}
	default:
		t.queues[q.group][q.topic] = q
	}
}

// Waits reports whether any publish is buffered or parked.
func (t *Table) Waits() bool { return t.waiting.Load() > 0 }

// Holds reports whether publishes of a topic are buffered, parked or forwarded.
func (t *Table) Holds(topic string) bool { return t.queues[ring.Group(topic)][topic] != nil }

// Drain sends publishes that no longer have to wait. It takes one step, and the next call continues.
func (t *Table) Drain() { t.eachWaiting(&t.draining, t.drain) }

func (q *queue) len() int { return len(q.buffered) + len(q.parked) }

// eachWaiting calls do for the queues with waiting publishes in the next groups.
func (t *Table) eachWaiting(groups *stepwise.Groups, do func(*queue)) {
	if !t.Waits() {
		return
	}

	budget := stepwise.Step
	groups.AddAll()
	groups.Visit(&budget, func(group int) {
		for _, q := range t.queues[group] {
			budget.Spend(stepwise.Look)
			if before := q.len(); before > 0 && budget.Left() {
				do(q)
				budget.Spend(visitWork + (before-q.len())*stepwise.Change)
			}
		}
	})
}

func (t *Table) drain(q *queue) {
	rest := q.len() - maxDrained // stays for the next step

	for len(q.parked) > 0 && q.len() > rest && t.mayOrder(q.topic) {
		w := t.pop(&q.parked)
		t.c.Order(w.Request)
	}
	for len(q.parked) > 0 && t.misdirected(q.parked[0]) {
		w := t.pop(&q.parked)
		t.c.Done(w.Request, publish.Outcome{Error: publish.Unavailable})
	}

	paused := !q.resumes.IsZero() && t.c.Now().Before(q.resumes)
	for !paused && len(q.buffered) > 0 && q.len() > rest {
		sent := t.send(q, q.buffered[0])
		if !sent {
			break
		}
		t.pop(&q.buffered)
	}

	t.store(q)
}

// misdirected reports whether a parked publish must return to its peer. A publish is parked because one of the two
// routers has an outdated view. If the peer has since adopted the view of this router, waiting is in vain, and the
// peer now knows the owner. An earlier refusal would only bring the publish back.
//
// A publish without a history needs no position, so [Table.Expire] floods it instead.
func (t *Table) misdirected(w waiting) bool {
	view := t.c.Owners.ViewOf(w.Peer)
	caughtUp := view != w.view && view == t.c.Owners.Ring.Hash()
	return caughtUp && !t.c.Owners.Owns(w.Topic()) && t.c.HasHistory(w.Topic())
}

// Expire refuses the publishes that have waited too long. It returns the parked publishes
// that found no owner, for a flood. Those of topics with a history are refused instead,
// because they would have no position.
func (t *Table) Expire(now time.Time) (flood []publish.Request) {
	t.eachWaiting(&t.expiring, func(q *queue) {
		owner := t.c.Owners.Ring.Owner(q.topic)
		parkTime, bufferTime, reason := RouteTime, RouteTime, ""
		switch {
		case t.c.Owners.Isolated && q.outstanding == 0:
			reason = "this router is cut off from the other routers and all edges; publish through another router"
			if t.c.Hopeless(now) {
				parkTime, bufferTime = 0, 0
			}
		case owner == t.c.Owners.Self:
			parkTime, bufferTime = BufferTimeout, BufferTimeout
		case q.outstanding > 0 || t.links[owner] != nil:
			bufferTime = BufferTimeout
		case owner == "" && t.c.Self() == ownership.StateJoining:
			reason = "this router has not joined its fleet; check the option join, and use another router meanwhile"
		}

		mayFlood := func() bool { return owner != t.c.Owners.Self && !t.c.HasHistory(q.topic) && !t.c.Owners.Isolated }
		for older(q.parked, now, ParkTime) && mayFlood() {
			r := t.pop(&q.parked).Request
			if t.c.Chains.Stops(r) {
				t.c.Done(r, publish.Stopped())
			} else {
				flood = append(flood, r)
			}
		}
		for t.overdue(q.parked, now, parkTime) {
			w := t.pop(&q.parked)
			t.c.Done(w.Request, publish.Outcome{Error: publish.Unavailable})
		}

		for t.overdue(q.buffered, now, bufferTime) {
			t.Counts.NoOwner.Add(1)
			w := t.pop(&q.buffered)
			t.c.Done(w.Request, publish.Outcome{Error: publish.Unavailable, Reason: cmp.Or(w.reason, reason)})
		}

		t.store(q)
	})
	return flood
}

// overdue reports whether the first publish of a list has waited too long. limit is for the default failure_timeout.
func (t *Table) overdue(list []waiting, now time.Time, limit time.Duration) bool {
	if len(list) == 0 {
		return false
	}
	failed := list[0].reason != "" || list[0].Sent
	return older(list, now, t.extend(limit, failed))
}

// extend lengthens a wait for routers that may only be paused. That is no use without a fleet, or after a failure of
// the store or a link. Such a publish must also be repeated while the history still has its key.
func (t *Table) extend(limit time.Duration, failed bool) time.Duration {
	o := t.c.Owners
	cutOff := o.Isolated && !o.Tolerated
	if failed || o.Ring.Hash() == 0 || cutOff {
		return limit
	}
	return t.c.Timeout.Extend(limit)
}

func older(list []waiting, now time.Time, age time.Duration) bool {
	return len(list) > 0 && now.Sub(list[0].since) >= age
}

// Topics returns the number of topics with buffered publishes or unacknowledged forwards.
func (t *Table) Topics() (n int) {
	for _, queues := range &t.queues {
		n += len(queues)
	}
	return n
}
