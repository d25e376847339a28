package uplink

import (
	"sync"
	"time"

	"github.com/skein-mesh/skein/internal/failure"
	"github.com/skein-mesh/skein/pkg/channel"
	"github.com/skein-mesh/skein/pkg/ring"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
)

// Timeouts.
const (
	// OwnerTimeout is the maximum time that a publish or a join waits for an owner. An
	// owner that is unreachable for this time makes its topics fail. The option failure_timeout can extend it.
	OwnerTimeout = failure.Request
	// ViewTimeout is the maximum time that a join waits until the edge and the owner
	// have the same view.
	ViewTimeout = 500 * time.Millisecond
	// SweepInterval is the time between two checks of the timeouts.
	SweepInterval = 100 * time.Millisecond
)

// core makes all decisions of the uplink, see the package documentation. All methods
// may be called concurrently.
type core struct {
	// Static after construction.
	limit   int // maximum size of the buffered publishes, in bytes
	timeout *failure.Timeout
	changed chan struct{} // capacity one; signals that the known routers may have changed

	// mu guards the fields below.
	mu            sync.Mutex
	swept         time.Time // time of the last sweep
	now           time.Time // swept, without the time in which the process was stopped; publishes use it instead of reading the clock
	closed        bool
	attached      map[*routerStream]struct{} // streams whose router reported its view
	inboxes       map[string]*inbox          // by router id
	replaced      map[string]*inbox          // those of earlier processes with these ids, until the next sweep
	streams       map[string]*routerStream   // the attached streams without bootstrap streams, by router id
	outside       map[ring.Member]bool       // routers that refuse backends, because the edges serve another group
	adopted       view
	earlier       []ring.Ring           // the views before it, until all announcements are complete
	known         []member              // last known members of all reported views
	topics        topics                // topics with subscribers on this edge
	pending       map[string]*want      // topics whose joins are not confirmed yet
	flows         map[string]*flow      // by topic
	barriers      map[string][]*barrier // by router id, in their order
	buffered      int                   // number of buffered publishes
	bufferedBytes int
	reach         reach
	guard         guard
}

// want is a topic whose first subscribers wait for a confirmation by its owner.
type want struct {
	since time.Time
	acked time.Time // when the owner received it under another view; zero if it did not
}

// effects are the results of a core method. The caller applies them after the core's
// lock is released, in this order.
type effects struct {
	answered  []answered
	flushed   []func()
	confirmed []confirmed
	lost      func(topic string) bool // matches the topics that fail; nil for none
	whyLost   []string                // for the log
}

type answered struct {
	done func(error)
	err  error
	at   uint64 // time of the publish, see [meshv1.Broadcast]
}

type confirmed struct {
	topic string
	err   error
}

func (fx *effects) complete(p *publish, err error) {
	fx.answered = append(fx.answered, answered{p.done, err, p.broadcast.GetPublishedUs()})
}

// fail adds topics to the failed ones.
func (fx *effects) fail(why string, match func(topic string) bool) {
	fx.whyLost = append(fx.whyLost, why)
	if earlier := fx.lost; earlier != nil {
		fx.lost = func(topic string) bool { return earlier(topic) || match(topic) }
		return
	}
	fx.lost = match
}

func (fx *effects) confirm(topic string, err error) {
	fx.confirmed = append(fx.confirmed, confirmed{topic, err})
}

func newCore(limit int, now time.Time) *core {
	return &core{
		limit: limit, changed: make(chan struct{}, 1), swept: now, now: now,
		attached: map[*routerStream]struct{}{}, streams: map[string]*routerStream{}, inboxes: map[string]*inbox{},
		replaced: map[string]*inbox{},
		topics:   newTopics(), pending: map[string]*want{}, flows: map[string]*flow{}, barriers: map[string][]*barrier{},
	}
}

// want registers a topic with its owner. The result follows in [effects].
func (c *core) want(topic string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	w := &want{since: c.now}
	c.topics.add(topic)
	c.pending[topic] = w
	p := c.streams[c.adopted.ring.Owner(topic)]
	if p == nil {
		return
	}
	seq := p.step(&meshv1.Interest{View: c.adopted.hash, Add: []string{topic}})
	p.waiting = append(p.waiting, waiting{seq, topic, w})
}

// drop removes the interest in a topic.
func (c *core) drop(topic string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.forget(topic)
}

func (c *core) forget(topic string) {
	if !c.topics.remove(topic) {
		return
	}
	delete(c.pending, topic)
	var room [4]string
	for _, id := range c.owners(room[:0], topic) { // the announcement will not remove it from earlier owners
		if p := c.streams[id]; p != nil {
			p.step(&meshv1.Interest{View: c.adopted.hash, Remove: []string{topic}})
		}
	}
}

// handleInterestAck records which interests a router has received, and confirms joins.
func (c *core) handleInterestAck(p *routerStream, ack *meshv1.InterestAck, fx *effects) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if ack.GetSeq() < p.acked {
		return
	}
	p.acked, p.ackedView = ack.GetSeq(), ack.GetView()
	c.confirm(p, fx)
	c.passBarriers(p.id, fx)
	c.watchReady(fx)
}

// confirm confirms the joins that p's router has received, if the router has the same
// view or after [ViewTimeout].
func (c *core) confirm(p *routerStream, fx *effects) {
	if c.guard.closed {
		return
	}
	agreed := p.ackedView == c.adopted.hash
	kept := p.waiting[:0]
	for _, w := range p.waiting {
		switch {
		case c.pending[w.topic] != w.want: // removed or timed out since then
		case w.seq > p.acked:
			kept = append(kept, w)
		case agreed || !w.want.acked.IsZero() && c.now.Sub(w.want.acked) >= ViewTimeout:
			delete(c.pending, w.topic)
			fx.confirm(w.topic, nil)
		default:
			if w.want.acked.IsZero() {
				w.want.acked = c.now
			}
			kept = append(kept, w)
		}
	}
	clear(p.waiting[len(kept):])
	p.waiting = kept
}

// longestPause is the maximum time between two sweeps that counts towards timeouts.
// After a longer time, the process or its machine was stopped, and responses may have
// arrived that are not read yet.
const longestPause = 10 * SweepInterval

// sweep handles all timeouts. It is called every [SweepInterval], and before the end of a stream is judged.
func (c *core) sweep(now time.Time, fx *effects) {
	c.mu.Lock()
	defer c.mu.Unlock()
	elapsed := max(now.Sub(c.swept), 0) // two callers can overtake each other
	c.now = c.now.Add(min(elapsed, longestPause))
	c.swept = now
	if elapsed >= behindTime {
		c.notePause()
	}
	c.expire(fx)
	c.passAllBarriers(fx)
	for _, p := range c.streams {
		c.measureLag(p)
		if len(p.waiting) > 0 {
			c.confirm(p, fx)
		}
	}
	for topic, w := range c.pending {
		if c.now.Sub(w.since) >= c.timeout.Extend(OwnerTimeout) {
			c.forget(topic)
			fx.confirm(topic, channel.ErrUnavailable)
		}
	}
	if c.closed {
		return
	}
	c.watchTenures(fx)
	c.watchOwners(fx)
	c.watchGuard(fx)
	c.watchReady(fx)
}

// finished reports whether no publish and no step waits for a response.
func (c *core) finished() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, p := range c.streams {
		if p.acked < p.steps {
			return false
		}
	}
	return len(c.flows) == 0
}

// close rejects new publishes, fails the buffered ones, and tells the routers that this edge stops.
func (c *core) close(fx *effects) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.closed, c.reach.ready = true, false
	c.passAllBarriers(fx)
	for _, f := range c.flows {
		for _, p := range f.buffered {
			fx.complete(p, channel.ErrUnavailable)
		}
		c.buffered -= len(f.buffered)
		f.buffered = nil
		c.removeIdleFlow(f)
	}
	c.bufferedBytes = 0
	for _, p := range c.streams {
		p.step(&meshv1.Interest{View: c.adopted.hash, Stopping: true})
	}
}
