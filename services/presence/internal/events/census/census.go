// Package census decides when a user is online or offline, and when a topic is occupied or
// empty, for the names that one presence instance owns. It does no I/O, and the caller passes
// the time. A Census is not safe for concurrent use.
//
// Edges report whether they have a client for a key. An event is due when their reports differ
// from the last event of the key. The edges also store this last event, so a new owner continues
// where the previous one stopped: a restart causes no event, and loses no change.
//
// The comments use these terms:
//
//   - A key is a user or a topic, and a share is what one edge has reported and stores about it.
//   - A visit is a time in which a key has a client. It causes events even if it ends before the next tick.
//   - In a registration, an edge reports all its keys anew. A round is the number of a registration.
//   - A keeper is a connected edge that can store the last event of a key, even without a client for it.
//   - A step is a limited amount of work, see package stepwise. [Census.Step] is named after a message instead.
package census

import (
	"container/list"
	"time"

	"github.com/skein-mesh/skein/internal/occupancy"
	"github.com/skein-mesh/skein/internal/stepwise"
	"github.com/skein-mesh/skein/pkg/ring"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
)

// Limits bound the memory of a census.
type Limits struct {
	Keys   int // users and topics; further ones have no events
	Queued int // events; further ones are created when there is room, if they are still due
	Ended  int // keys that are remembered after their last event
}

// DefaultLimits returns the limits of a presence instance.
func DefaultLimits() Limits { return Limits{Keys: 2_000_000, Queued: 100_000, Ended: 100_000} }

// rememberTime is how long an offline user or an empty topic is remembered. An edge that was cut
// off still has the event before the last one, which must not count when the edge returns.
const rememberTime = time.Hour

// maxPending limits the queued events of one key, so that a key whose events fail cannot fill
// the queue.
const maxPending = 100

// Census has the users and topics of one instance.
type Census struct {
	limits  Limits
	fleet   fleet
	queue   queue
	keys    map[occupancy.Key]*entry
	changed map[*entry]struct{} // keys for the next tick
	ended   list.List           // of *entry without clients and queued events, the oldest first
	stats   Stats
	final   bool // grace times no longer apply

	// Work for many keys is done in steps. The tasks follow views, streams and registrations, and precede the pass
	// through the changed keys, which is nil between two passes.
	tasks  stepwise.Tasks
	pass   stepwise.Task
	budget stepwise.Budget // what is left of the latest step
	now    time.Time       // of the latest tick
}

// Stats are the metrics of a census.
type Stats struct {
	Queued    int
	Failed    int // keys whose oldest queued event has failed
	Delivered uint64
	QueueFull uint64 // visits that began and ended while the queue was full
	KeysFull  uint64 // reports that were ignored at the limit of keys
}

// New returns the census of an instance.
func New(self ring.Member, limits Limits) *Census {
	return &Census{
		limits: limits, fleet: newFleet(self), queue: newQueue(),
		keys: map[occupancy.Key]*entry{}, changed: map[*entry]struct{}{},
	}
}

// Active reports whether the census needs calls of [Census.Tick] and [Census.Listed].
func (c *Census) Active() bool { return len(c.keys) > 0 || len(c.fleet.keepers) > 0 }

// Stats returns the current metrics.
func (c *Census) Stats() Stats {
	s := c.stats
	s.Queued, s.Failed = c.queue.events, c.queue.failed()
	return s
}

// Adopt sets the ready presence instances.
func (c *Census) Adopt(view ring.Ring) {
	changed := c.fleet.adopt(view)
	if changed {
		c.begin(stepwise.Each(c.keys, func(_ occupancy.Key, k *entry) bool {
			c.change(k)
			return true
		}))
	}
}

// begin adds a task, and takes a step.
func (c *Census) begin(task stepwise.Task) {
	c.tasks.Add(task)
	c.budget = stepwise.Step
	c.tasks.Run(&c.budget)
}

// change lets the next pass visit a key.
func (c *Census) change(k *entry) {
	c.budget.Spend(stepwise.Change)
	c.changed[k] = struct{}{}
}

// Listed sets the edges that a router has.
func (c *Census) Listed(ids []string, now time.Time) { c.fleet.list(ids, now) }

// Attach starts a stream of an edge.
func (c *Census) Attach(hello *meshv1.TrackHello, port Port) {
	c.fleet.attach(hello, port)
}

// Detach ends a stream. The edge may have ended, so other edges store its events.
func (c *Census) Detach(port Port, now time.Time) {
	e := c.fleet.detach(port, now)
	if e == nil || !c.fleet.serves() {
		return
	}

	c.begin(stepwise.Each(e.keys, func(k *entry, _ *share) bool {
		c.change(k)
		k.distribute(c.fleet.keepers)
		return true
	}))
}

// Step processes a message of an edge.
func (c *Census) Step(port Port, step *meshv1.TrackStep, now time.Time) {
	e := c.fleet.streams[port]
	if e == nil {
		return
	}

	switch step := step.GetStep().(type) {
	case *meshv1.TrackStep_Announcing:
		e.register()
	case *meshv1.TrackStep_Occupancies:
		for _, m := range step.Occupancies.GetItems() {
			c.report(e, m, now)
		}
	case *meshv1.TrackStep_Announced:
		e.registered, e.view = true, step.Announced
		c.begin(c.sweep(e))
	}
}

// report records what an edge reports about one key.
func (c *Census) report(e *edge, m *meshv1.Occupancy, now time.Time) {
	key, last := occupancy.Decode(m)
	k := c.keys[key]
	if k == nil {
		if len(c.keys) >= c.limits.Keys {
			c.stats.KeysFull++
			return
		}
		k = &entry{key: key}
		c.keys[key] = k
	}

	c.changed[k] = struct{}{}
	if last.Replaces(k.last) { // the edge has stored a later event, which another owner has created
		k.last = last
		c.queue.remove(k)
		if !last.Delivered {
			c.queue.add(k)
		}
	}

	if until := now.Add(time.Duration(m.GetWaitMs()) * time.Millisecond); until.After(k.until) {
		k.until = until
	}

	s := k.shareOf(e)
	s.round, s.present, s.stored = e.round, m.GetPresent(), last
	k.visited = k.visited || s.present
	if s.present {
		k.store(s, k.last) // not only at the next tick, because the previous edge of the client may be stopping
	} else if e.registered {
		// A request to delete the stored event may have crossed this report, so it is unknown what the edge has. No
		// event has this time, so the next call of store sends its message in any case.
		s.stored = occupancy.Last{Time: -1}
	}
}

// sweep returns a task that removes the keys which an edge has not reported in its latest registration.
func (c *Census) sweep(e *edge) stepwise.Task {
	round := e.round
	return stepwise.Each(e.keys, func(k *entry, s *share) bool {
		if s.round < round {
			k.drop(s)
			c.change(k)
		}
		return true
	})
}

// Complete returns the reason why reports of edges may be missing, or nil. Until they are
// complete, the census creates and sends no events.
func (c *Census) Complete(now time.Time) error { return c.fleet.complete(now) }

// Tick takes a step, in which it creates events that are due.
func (c *Census) Tick(now time.Time) {
	c.now, c.budget = now, stepwise.Step
	complete := c.Complete(now) == nil

	if complete {
		// An empty registration removes all reports of an expired edge.
		for _, e := range c.fleet.expire(now) {
			e.register()
			c.tasks.Add(c.sweep(e))
		}
	}

	c.tasks.Run(&c.budget)
	if !complete {
		return
	}

	c.updateChanged()
	for c.ended.Len() > 0 && c.budget.Left() {
		k := entryOf(c.ended.Front())
		if c.ended.Len() <= c.limits.Ended && now.Sub(time.UnixMilli(k.last.Time)) < rememberTime {
			break
		}
		c.budget.Spend(stepwise.Change)
		c.forget(k)
	}
}

// updateChanged continues the pass through the changed keys, or begins the next one.
func (c *Census) updateChanged() {
	if c.pass == nil {
		c.pass = stepwise.Each(c.changed, func(k *entry, _ struct{}) bool {
			c.budget.Spend(stepwise.Change)
			c.update(k, c.now)
			return true
		})
	}

	done := c.pass(&c.budget)
	if !done {
		return
	}

	c.pass = nil
	if len(c.changed) == 0 {
		c.changed = map[*entry]struct{}{} // a map does not shrink, and each pass iterates over it
	}
}

// Behind reports whether the latest [Census.Tick] has left work, so that the next one should follow after
// [stepwise.Pause].
func (c *Census) Behind() bool { return !c.budget.Left() }

// Conclude is [Census.Tick] for a fleet that is about to end, so that no grace time can pass. It reports
// whether the backend has all events. It takes all steps at once, because no edge waits any more.
func (c *Census) Conclude(now time.Time) bool {
	c.final, c.pass = true, nil
	c.Tick(now)
	for c.Behind() {
		c.Tick(now)
	}

	if len(c.keys) == 0 {
		return true
	}
	return c.Complete(now) == nil && c.queue.events == 0
}

// update processes a changed key. The key stays changed while it waits for the end of its grace
// time, for room in the queue, or for an edge that stores its event.
func (c *Census) update(k *entry, now time.Time) {
	if !c.fleet.owns(k.key) {
		c.forget(k)
		return
	}

	present := k.present()
	c.decide(k, present, now)
	due := present != k.last.Present || k.visited
	if !due && k.last == (occupancy.Last{}) {
		c.forget(k)
		return
	}

	stored := k.distribute(c.fleet.keepers)
	if stored && !due {
		delete(c.changed, k)
	}
	c.setEnded(k, !due && !present && k.last.Delivered)
}

// decide creates the next event of a key, if one is due.
func (c *Census) decide(k *entry, present bool, now time.Time) {
	gone := !present && c.graceIsOver(k, now)
	hadClient := present || k.visited
	begins := !k.last.Present && hadClient
	ends := k.last.Present && gone

	switch {
	case !begins && !ends:
	case k.last == (occupancy.Last{}) && now.Sub(c.fleet.shrunk) < relayTime:
		// The key seems new, but an edge has just ended, and an event that it stored may still be on its way here.
		return
	case c.queue.events < c.limits.Queued && len(k.pending) < maxPending:
		k.last = occupancy.Last{Time: max(now.UnixMilli(), k.last.Time+1), Present: begins}
		c.queue.add(k)
	case begins && gone:
		// The client came and left while the queue had no room, so this visit gets no events.
		c.stats.QueueFull++
	default:
		return
	}

	k.visited = false
}

// graceIsOver reports whether the clients that have left a key can no longer be expected back.
func (c *Census) graceIsOver(k *entry, now time.Time) bool {
	if c.final {
		return true
	}
	return !now.Before(k.until) && !c.fleet.recovers(now)
}

func (c *Census) setEnded(k *entry, ended bool) {
	switch {
	case ended && k.ended == nil:
		k.ended = c.ended.PushBack(k)
	case !ended && k.ended != nil:
		c.ended.Remove(k.ended)
		k.ended = nil
	}
}

// forget removes a key. Edges keep its event if it has a new owner.
func (c *Census) forget(k *entry) {
	for len(k.shares) > 0 {
		if c.fleet.owns(k.key) {
			k.store(k.shares[0], occupancy.Last{})
		}
		k.drop(k.shares[0])
	}

	c.queue.remove(k)
	c.setEnded(k, false)
	delete(c.changed, k)
	delete(c.keys, k.key)
}

// Present returns those users that are online, or those topics that are occupied. This includes
// the grace time.
func (c *Census) Present(names []string, areTopics bool) (present []string) {
	for _, name := range names {
		k := c.keys[occupancy.Key{Name: name, IsTopic: areTopics}]
		if k == nil {
			continue
		}
		if k.last.Present || k.present() {
			present = append(present, name)
		}
	}
	return present
}

// Next returns the requests to begin now. [Census.Sent] must follow for each of them.
func (c *Census) Next(now time.Time) []Request {
	if c.queue.events == 0 || c.Complete(now) != nil {
		return nil
	}
	return c.queue.next(c.fleet.owns, now)
}

// Sent records the result of a request.
func (c *Census) Sent(r Request, result Result, now time.Time) {
	c.queue.finish(r, result, now)
	if result.Acknowledged {
		c.stats.Delivered += uint64(len(r.Events))
	}

	for _, event := range r.Events {
		k := c.keys[event.Key]
		replaced := k == nil || len(k.pending) == 0 || k.pending[0] != event // by an event of another owner
		if replaced {
			continue
		}
		if !result.Acknowledged {
			c.queue.reject(k, r, result, now)
			continue
		}

		last := c.queue.acknowledge(k)
		if last {
			k.last.Delivered = true
			k.distribute(c.fleet.keepers)
			c.changed[k] = struct{}{}
		}
	}
}
