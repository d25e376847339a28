package uplink

import (
	"sort"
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

// core makes all decisions of the uplink. It adopts a view of the fleet, and follows each join and each publish until
// it has a result. These invariants hold whenever mu is free:
//   - Every stream in streams is also in attached, and every attached stream has a view and an inbox.
//   - Every topic in pending is also in topics.
//   - Every flow has at least one publish, either buffered or in flight.
//   - buffered and bufferedBytes are the totals of the buffered publishes of all flows.
//
// The methods that lock mu are the entry points, and may be called concurrently. All others require that the caller
// holds mu. No method runs a callback, because it could call the core again; see [effects].
type core struct {
	// Static after construction.
	bufferLimit int // maximum size of the buffered publishes, in bytes
	timeout     *failure.Timeout
	changed     chan struct{} // capacity one; signals that the known routers may have changed

	// mu guards the fields below.
	mu sync.Mutex

	// swept is the time of the last sweep.
	swept time.Time
	// now is the clock of all timeouts. Only a sweep advances it, by at most [longestPause], so it falls behind swept
	// when the process has been paused.
	now time.Time
	// closed is set for good when the edge stops.
	closed bool

	attached map[*routerStream]struct{} // streams whose router reported its view
	inboxes  map[string]*inbox          // by router id
	replaced map[string]*inbox          // the inboxes of routers that have restarted, until the next sweep
	streams  map[string]*routerStream   // the attached streams without bootstrap streams, by router id
	outside  map[ring.Member]bool       // true for routers of another group that have no vote; see [core.voters]
	absent   map[ring.Member]time.Time  // when routers have last reported these as absent

	adopted      view        // decides which router owns a topic
	earlierViews []ring.Ring // the views before it, until all announcements are complete
	known        []member    // last known members of all reported views

	topics        topicSet                // topics with subscribers on this edge
	pending       map[string]*pendingJoin // topics whose joins are not confirmed yet
	flows         map[string]*flow        // by topic
	barriers      map[string][]*barrier   // by router id, in their order
	buffered      int                     // number of buffered publishes
	bufferedBytes int

	reach reach
}

// pendingJoin is a topic whose first subscribers wait for a confirmation by its owner.
type pendingJoin struct {
	since time.Time
	acked time.Time // when the owner received it under another view; zero if it did not
}

// viewTimedOut reports whether the join has waited long enough for the owner to reach the edge's view.
func (j *pendingJoin) viewTimedOut(now time.Time) bool {
	return !j.acked.IsZero() && now.Sub(j.acked) >= ViewTimeout
}

// effects are the results of a core method. The caller applies them after the core's
// lock is released, in this order.
type effects struct {
	answered  []publishResult
	flushed   []func() // the callbacks of completed barriers
	confirmed []joinResult
	lost      func(topic string) bool // matches the topics whose owner is unreachable; nil for none
	gaps      []gap
	doubt     bool      // any topic without a history may lack messages
	doubtUpTo time.Time // the same, for messages before this time; zero for none

	announcing bool // an announcement needs a call of [core.announceRest]

	lostAll *lostRouters // the edge has lost its last stream to the routers of a view; nil otherwise
}

// gap has the arguments of [Local.Interrupt].
type gap struct {
	match   func(topic string) bool
	ended   time.Time
	crashed bool
	why     string // for the log
}

// publishResult is the outcome of a publish, with the callback that receives it.
type publishResult struct {
	done        func(error)
	err         error
	publishedUs uint64 // time of the publish, see [meshv1.Broadcast]
}

// joinResult is the outcome of a [pendingJoin], for [Local.Confirm].
type joinResult struct {
	topic string
	err   error
}

func (fx *effects) complete(p *publish, err error) {
	fx.answered = append(fx.answered, publishResult{p.done, err, p.broadcast.GetPublishedUs()})
}

func (fx *effects) confirm(topic string, err error) {
	fx.confirmed = append(fx.confirmed, joinResult{topic, err})
}

func newCore(limit int, now time.Time) *core {
	return &core{
		bufferLimit: limit,
		changed:     make(chan struct{}, 1),
		swept:       now,
		now:         now,
		attached:    map[*routerStream]struct{}{},
		streams:     map[string]*routerStream{},
		inboxes:     map[string]*inbox{},
		replaced:    map[string]*inbox{},
		absent:      map[ring.Member]time.Time{},
		topics:      newTopicSet(),
		pending:     map[string]*pendingJoin{},
		flows:       map[string]*flow{},
		barriers:    map[string][]*barrier{},
	}
}

// subscribe registers a topic with its owner. The result is among the [effects] of a later call.
func (c *core) subscribe(topic string) {
	c.mu.Lock()
	defer c.mu.Unlock()

	join := &pendingJoin{since: c.now}
	c.topics.add(topic)
	c.pending[topic] = join

	stream := c.streams[c.adopted.ring.Owner(topic)]
	if stream == nil {
		// The announcement on the owner's next stream will include the topic.
		return
	}
	seq := stream.sendStep(&meshv1.Interest{View: c.adopted.hash, Add: []string{topic}})
	stream.waiting = append(stream.waiting, sentJoin{seq, topic, join})
}

// unsubscribe removes the interest in a topic.
func (c *core) unsubscribe(topic string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.removeTopic(topic)
}

func (c *core) removeTopic(topic string) {
	if !c.topics.remove(topic) {
		return
	}
	delete(c.pending, topic)

	// An earlier owner may still have the topic, and a running announcement will not visit it any more.
	var scratch [4]string
	for _, id := range c.appendOwners(scratch[:0], topic) {
		if stream := c.streams[id]; stream != nil {
			stream.sendStep(&meshv1.Interest{View: c.adopted.hash, Remove: []string{topic}})
		}
	}
}

// handleInterestAck records which interests a router has received, and confirms joins.
func (c *core) handleInterestAck(stream *routerStream, ack *meshv1.InterestAck, fx *effects) {
	c.mu.Lock()
	defer c.mu.Unlock()

	if ack.GetSeq() < stream.ackedStep {
		return
	}
	stream.ackedStep = ack.GetSeq()
	stream.ackedView = ack.GetView()

	c.confirmJoins(stream, fx)
	c.completeBarriers(stream.id, fx)
	c.watchReady()
}

// confirmJoins confirms the joins that the stream's router has acknowledged. A router with another view may not
// consider itself the owner, so a join first waits up to [ViewTimeout] for the views to agree.
func (c *core) confirmJoins(stream *routerStream, fx *effects) {
	sameView := stream.ackedView == c.adopted.hash
	n := sort.Search(len(stream.waiting), func(i int) bool { return stream.waiting[i].seq > stream.ackedStep })
	acked := stream.waiting[:n]

	kept := acked[:0]
	for _, sent := range acked {
		switch {
		case c.pending[sent.topic] != sent.join: // removed or timed out since then
		case sameView || sent.join.viewTimedOut(c.now):
			delete(c.pending, sent.topic)
			fx.confirm(sent.topic, nil)
		default:
			if sent.join.acked.IsZero() {
				sent.join.acked = c.now
			}
			kept = append(kept, sent)
		}
	}

	// The later joins stay in place, so that an acknowledgement costs only what it covers.
	removed := n - len(kept)
	copy(acked[removed:], kept)
	clear(acked[:removed])
	stream.waiting = stream.waiting[removed:]
}

// longestPause is the maximum time between two sweeps that counts towards timeouts.
// After a longer time, the process or its machine was stopped, and responses may have
// arrived that are not read yet.
const longestPause = 10 * SweepInterval

// sweep handles all timeouts. It is called every [SweepInterval], and also when an attached stream ends, so that a
// pause of this process is known before the edge decides whether messages are lost.
func (c *core) sweep(now time.Time, fx *effects) {
	c.mu.Lock()
	defer c.mu.Unlock()

	elapsed := max(now.Sub(c.swept), 0) // two callers can overtake each other
	c.now = c.now.Add(min(elapsed, longestPause))
	c.swept = now
	if elapsed >= behindTime {
		c.notePause()
	}

	c.expirePublishes(c.now.Add(-c.timeout.Extend(OwnerTimeout)), fx)
	c.completeAllBarriers(fx)
	for _, stream := range c.streams {
		c.measureLag(stream)
		if len(stream.waiting) > 0 {
			c.confirmJoins(stream, fx)
		}
	}
	for topic, join := range c.pending {
		if c.now.Sub(join.since) >= c.timeout.Extend(OwnerTimeout) {
			c.removeTopic(topic)
			fx.confirm(topic, channel.ErrUnavailable)
		}
	}

	if c.closed {
		return
	}
	c.watchTenures(fx)
	c.watchOwners(fx)
	c.watchReady()
}

// finished reports whether no publish and no step waits for a response.
func (c *core) finished() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, stream := range c.streams {
		if stream.ackedStep < stream.lastStep {
			return false
		}
	}
	return len(c.flows) == 0
}

// close rejects new publishes, fails the buffered ones, and reports to the routers that this edge stops. Publishes in
// flight can still get their responses.
func (c *core) close(fx *effects) {
	c.mu.Lock()
	defer c.mu.Unlock()

	c.closed = true
	c.reach.ready = false
	c.completeAllBarriers(fx)

	for _, f := range c.flows {
		for _, p := range f.buffered {
			fx.complete(p, channel.ErrUnavailable)
		}
		c.buffered -= len(f.buffered)
		f.buffered = nil
		c.removeIdleFlow(f)
	}
	c.bufferedBytes = 0

	// Without this step, a router could take the end of the stream for a network partition.
	for _, stream := range c.streams {
		stream.sendStep(&meshv1.Interest{View: c.adopted.hash, Stopping: true})
	}
}
