package presence

import (
	"context"
	"fmt"
	"log/slog"
	"runtime"
	"sync"
	"time"

	"go.opentelemetry.io/otel/metric"
	"google.golang.org/grpc"

	"github.com/skein-mesh/skein/internal/cluster"
	"github.com/skein-mesh/skein/internal/conf"
	"github.com/skein-mesh/skein/internal/namespace"
	"github.com/skein-mesh/skein/internal/occupancy"
	"github.com/skein-mesh/skein/internal/steps"
	"github.com/skein-mesh/skein/internal/wait"
	"github.com/skein-mesh/skein/pkg/channel"
	"github.com/skein-mesh/skein/pkg/ring"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
	"github.com/skein-mesh/skein/services/edge/internal/live"
	"github.com/skein-mesh/skein/services/edge/internal/protocol"
	"github.com/skein-mesh/skein/services/edge/internal/session"
)

// Config configures a tracker.
type Config struct {
	ID          string        // edge id
	Incarnation uint64        // of this process of the edge
	Interval    time.Duration // minimum time between two diffs of a topic
	StateWait   time.Duration // wait of a new channel for the owner's list; see [core.extendWait]
	QueueBytes  int           // maximum memory of the queue for one presence instance, beside one announcement
}

// Default returns the default configuration.
func Default(id string, incarnation uint64) Config {
	return Config{
		ID: id, Incarnation: incarnation,
		Interval: 100 * time.Millisecond, StateWait: 500 * time.Millisecond, QueueBytes: 64 << 20,
	}
}

// Validate reports all errors in c.
func (c Config) Validate() error {
	var p conf.Problems
	p.Check(c.ID != "" && c.Incarnation != 0, "presence: id or incarnation of the edge is missing")
	p.Check(c.Interval >= 0, "presence: interval must not be negative, got %s", c.Interval)
	p.Check(c.StateWait >= 0, "presence: state wait must not be negative, got %s", c.StateWait)
	p.Check(c.QueueBytes > 0, "presence: queue bytes must be positive, got %d", c.QueueBytes)
	return p.Err()
}

// Deps are the dependencies of a tracker.
type Deps struct {
	Members func() []cluster.Member                        // returns the presence instances
	Dial    func(address string) (*grpc.ClientConn, error) // must not block
	Deliver func(channel.Broadcast) int                    // sends to the subscribers of this edge, and returns their number
	Paused  func() bool                                    // holds the updates for clients back, which still merge; may be nil
	Backlog Backlog                                        // of Deliver; may be nil
	Events  namespace.BackendEvents
	Limits  *steps.Recent // receives the lists and the ids that are too large; may be nil
	Log     *slog.Logger
	Meter   metric.Meter
}

// Backlog has the broadcasts of large topics until they have reached all subscribers.
type Backlog interface {
	// Backlogged reports whether it has any of a topic.
	Backlogged(topic string) bool
	// AfterDeliveries calls done when those that it has now are delivered.
	AfterDeliveries(topic string, done func())
}

// Intervals and timeouts.
const (
	checkInterval = 250 * time.Millisecond // time between two updates of the instances
	goodbyeTime   = time.Second            // maximum wait for the next acknowledgement at a stop
	handOverTime  = 5 * time.Second        // the same with stored events, whose owner may be restarting
)

// Tracker implements [session.PresenceTracker]. All methods may be called concurrently.
// Run must be called only once.
type Tracker struct {
	// Static after construction.
	cfg        Config
	deps       Deps
	events     live.Value[namespace.BackendEvents]
	wake       chan struct{} // signals a change of the agenda; capacity 1
	taken      chan struct{} // signals an acknowledgement; capacity 1
	unregister func()

	running sync.WaitGroup // links

	// walking is held for a whole [walk], which releases mu between its steps. Lock it before mu.
	walking sync.Mutex

	// mu guards the fields below. No other mutex is locked under it.
	mu        sync.Mutex
	core      *core
	occupants map[any]occupant

	links map[target]*link // owned by Run
}

// New returns a tracker. It sends no events until Run. cfg must be valid.
func New(cfg Config, deps Deps) (*Tracker, error) {
	t := &Tracker{
		cfg: cfg, deps: deps, events: live.Fixed(deps.Events), core: newCore(cfg),
		links: map[target]*link{}, occupants: map[any]occupant{},
		wake: make(chan struct{}, 1), taken: make(chan struct{}, 1),
	}
	t.core.occupancies = occupancies{grace: deps.Events.EventsGrace, now: time.Now, owner: t.core.ownerPort,
		keys: map[occupancy.Key]*occupied{}}
	t.core.pause = func() {
		t.mu.Unlock()
		runtime.Gosched()
		t.mu.Lock()
	}

	var err error
	t.unregister, err = t.observe(deps.Meter)
	return t, err
}

var _ session.PresenceTracker = (*Tracker)(nil)

// Enter implements [session.PresenceTracker].
func (t *Tracker) Enter(topic string, w session.Watcher, maxListed int, p *protocol.Presence) {
	var presence *localPresence
	var reason refused
	if p != nil {
		presence, reason = parse(*p)
	}

	t.do(func(c *core) {
		c.refuse(reason)
		c.enter(topic, w, maxListed, presence, time.Now())
	})
}

// Track implements [session.PresenceTracker]. It ignores invalid presences.
func (t *Tracker) Track(topic string, w session.Watcher, p protocol.Presence) {
	presence, reason := parse(p)
	t.do(func(c *core) {
		c.refuse(reason)
		if presence != nil {
			c.track(topic, w, presence)
		}
	})
}

// Untrack implements [session.PresenceTracker].
func (t *Tracker) Untrack(topic string, w session.Watcher) {
	t.do(func(c *core) { c.untrack(topic, w) })
}

// Leave implements [session.PresenceTracker].
func (t *Tracker) Leave(topic string, w session.Watcher, moving bool) {
	t.do(func(c *core) { c.leave(topic, w, moving) })
}

// do changes the core, and wakes up Run to send the updates.
func (t *Tracker) do(change func(*core)) {
	t.mu.Lock()
	change(t.core)
	t.mu.Unlock()
	wait.Wake(t.wake)
}

// lockForWalk locks the core for a method that can pause.
func (t *Tracker) lockForWalk() (unlock func()) {
	t.walking.Lock()
	t.mu.Lock()
	return func() {
		t.mu.Unlock()
		t.walking.Unlock()
	}
}

// Run sends presence events until ctx ends. Then it sends the last changes to the
// presence instances, while they respond, and closes the streams.
func (t *Tracker) Run(ctx context.Context) error {
	defer t.unregister()
	defer t.running.Wait()
	runCtx, stop := context.WithCancel(context.WithoutCancel(ctx))
	defer stop()

	check := time.NewTicker(checkInterval)
	defer check.Stop()
	due := time.After(0)

	t.reconcile(runCtx)
	for {
		select {
		case <-ctx.Done():
			t.flush(runCtx, check.C)
			return nil
		case <-check.C:
			t.reconcile(runCtx)
			t.reportCounted()
		case <-t.wake:
		case <-due:
		}

		// Without an instance, a new channel gets the list of this edge at once. That must not happen because the
		// instances have become known since the last check, as they do when the edge becomes ready.
		if len(t.links) == 0 {
			t.reconcile(runCtx)
		}

		next := t.show()
		if !next.IsZero() {
			due = time.After(time.Until(next)) // a Reset would visit the timers of all sockets (decision 0065)
		}
	}
}

// show sends all due updates, and returns the time of the next one.
func (t *Tracker) show() time.Time {
	for {
		if t.deps.Paused != nil && t.deps.Paused() {
			return time.Time{} // the next check tries again
		}

		t.mu.Lock()
		s, later, ok := t.core.next(time.Now())
		t.mu.Unlock()
		if !ok {
			return later
		}
		t.send(s)
		t.followBacklog(s)
	}
}

// followBacklog lets the changes of a topic merge until its clients have the last broadcast. Otherwise these
// broadcasts could fill its backlog faster than the edge delivers them.
func (t *Tracker) followBacklog(s topicUpdate) {
	backlog, name := t.deps.Backlog, s.topic
	broadcast := s.toAll || len(s.joins)+len(s.leaves) > 0
	if !broadcast || backlog == nil || !backlog.Backlogged(name) {
		return
	}

	t.do(func(c *core) { c.setBacklogged(name, true) })
	backlog.AfterDeliveries(name, func() {
		t.do(func(c *core) { c.setBacklogged(name, false) })
	})
}

// send encodes an update once, and sends it. It takes locks of package hub.
func (t *Tracker) send(s topicUpdate) {
	event, payload := channel.EventPresenceCount, []byte(nil)
	switch {
	case s.counts:
		payload = countJSON(s.total)
	case s.toAll || len(s.newcomers) > 0:
		event, payload = channel.EventPresenceState, stateJSON(s.list)
	}

	for _, w := range s.newcomers {
		if s.counts {
			// phoenix.js queues diffs until it receives its first state, so it needs an
			// empty one.
			w.Push(channel.EventPresenceState, []byte("{}"))
		}
		w.Push(event, payload)
	}

	if s.blank {
		// phoenix.js ignores the count, and would keep its last list. A client that has had no state yet applies
		// its early diffs after the first one, so only a second one empties every list.
		empty := channel.Broadcast{Topic: s.topic, Event: channel.EventPresenceState, Payload: []byte("{}")}
		t.deps.Deliver(empty)
		t.deps.Deliver(empty)
	}
	if s.toAll {
		t.deps.Deliver(channel.Broadcast{Topic: s.topic, Event: event, Payload: payload})
	}
	if len(s.joins)+len(s.leaves) > 0 {
		t.deps.Deliver(channel.Broadcast{Topic: s.topic, Event: channel.EventPresenceDiff, Payload: diffJSON(s.joins, s.leaves)})
	}
}

// reconcile adopts the ready instances, starts missing links and stops those to removed
// instances.
func (t *Tracker) reconcile(ctx context.Context) {
	wanted := map[target]bool{}
	var ready []ring.Member
	for _, m := range t.deps.Members() {
		at := target{m.ID, m.Address}
		wanted[at] = true
		if t.links[at] == nil {
			t.links[at] = t.start(ctx, at)
		}
		if m.State == cluster.StateReady {
			ready = append(ready, ring.Member{ID: m.ID, Incarnation: m.Incarnation})
		}
	}

	view := ring.New(ready...)
	t.mu.Lock()
	changed := view.Hash() != t.core.view.Hash()
	t.endOutdatedStreams()
	t.mu.Unlock()

	if changed {
		unlock := t.lockForWalk()
		t.core.adopt(view)
		unlock()
	}

	for at, l := range t.links {
		if !wanted[at] {
			l.cancel()
			delete(t.links, at)
		}
	}
}

// flush waits until all connected instances have acknowledged all changes, and the stored events
// have reached their owners. This edge may have the only copy of them.
func (t *Tracker) flush(ctx context.Context, check <-chan time.Time) {
	patience := goodbyeTime
	if t.events().EventsHandler != "" {
		patience = handOverTime
	}
	late := time.NewTimer(patience)
	defer late.Stop()

	for !t.acknowledged() {
		select {
		case <-late.C:
			return
		case <-check:
			t.reconcile(ctx)
		case <-t.taken:
			late.Reset(patience)
		}
	}
}

func (t *Tracker) acknowledged() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, p := range t.core.ports {
		if s, ok := p.(*stream); ok && s.taken < s.pushed {
			return false
		}
	}
	return t.core.occupancies.connected()
}

// handle processes one message of an instance.
func (t *Tracker) handle(s *stream, m *meshv1.TrackResponse) error {
	if s.instance == "" {
		if m.GetInstance() != s.id {
			return fmt.Errorf("connected to presence instance %q instead of %q", m.GetInstance(), s.id)
		}
		s.instance = s.id
		s.accepted(s.id)

		unlock := t.lockForWalk()
		t.core.attach(s.id, s)
		unlock()
	}

	if len(m.GetUpdates())+len(m.GetStore()) > 0 {
		t.do(func(c *core) {
			for _, u := range m.GetUpdates() {
				c.take(u)
			}
			for _, last := range m.GetStore() {
				c.occupancies.store(s, last)
			}
		})
	}

	if m.GetTaken() > 0 {
		t.mu.Lock()
		if m.GetTaken() > s.taken {
			s.taken = m.GetTaken()
			wait.Wake(t.taken)
		}
		t.mu.Unlock()
	}
	return nil
}
