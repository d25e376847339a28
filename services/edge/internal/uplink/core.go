package uplink

import (
	"sync"
	"time"

	"github.com/skein-mesh/skein/internal/cluster"
	"github.com/skein-mesh/skein/internal/failure"
	"github.com/skein-mesh/skein/pkg/channel"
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
	// TickInterval is the time between two checks of the timeouts.
	TickInterval = 100 * time.Millisecond
)

// core makes all decisions of the uplink. Its parts own the state, and the core passes each event to them in the
// right order. Each part reads the clock and the fleet, and changes no other part.
//
// The methods that lock mu are the entry points, and may be called concurrently. All others, and all methods of the
// parts, require that the caller holds mu. None runs a callback, because it could call the core again; see [effects].
type core struct {
	mu     sync.Mutex // guards closed and the state of all parts
	closed bool       // set for good when the edge stops

	clock     *clock
	fleet     *fleet       // which router owns a topic, and which stream leads to it
	interests *interests   // which topics a router receives, and when a join is confirmed
	publisher *publisher   // where a publish goes, and how long it may wait
	barriers  *barriers    // when the hub has the earlier deliveries of a router
	gaps      *gapDetector // whether deliveries may be lost
	reach     *reach       // whether the edge can serve clients
}

func newCore(bufferLimit int, timeout *failure.Timeout, now time.Time) *core {
	c := &core{clock: &clock{timeout: timeout, now: now, wall: now}, fleet: newFleet()}
	c.interests = newInterests(c.clock, c.fleet)
	c.publisher = newPublisher(c.clock, c.fleet, bufferLimit)
	c.barriers = newBarriers(c.clock, c.fleet)
	c.gaps = newGapDetector(c.clock, c.fleet, c.interests.hasConfirmedTopics)
	c.reach = &reach{clock: c.clock, fleet: c.fleet}
	return c
}

// clock is the time of all timeouts. Only a tick advances it.
type clock struct {
	timeout *failure.Timeout // nil for the default
	now     time.Time        // advances by at most [longestPause], so it falls behind wall during a pause
	wall    time.Time        // of the last tick, including pauses
}

// longestPause is the maximum time between two ticks that counts towards timeouts.
// After a longer time, the process or its machine was stopped, and responses may have
// arrived that are not read yet.
const longestPause = 10 * TickInterval

// advance moves the clock, and returns the time since the last tick.
func (c *clock) advance(now time.Time) time.Duration {
	elapsed := max(now.Sub(c.wall), 0) // two callers can overtake each other
	c.now = c.now.Add(min(elapsed, longestPause))
	c.wall = now
	return elapsed
}

// cutoff returns the latest start of a wait for an owner that has timed out.
func (c *clock) cutoff() time.Time { return c.now.Add(-c.timeout.Extend(OwnerTimeout)) }

func (c *clock) timedOut(since time.Time) bool { return !since.After(c.cutoff()) }

// locked runs f with mu, for an event that concerns only one part.
func (c *core) locked(f func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	f()
}

// publish sends or buffers b. If it returns an error, done is not called.
func (c *core) publish(b channel.Broadcast, done func(error)) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed {
		return channel.ErrUnavailable
	}
	return c.publisher.publish(b, done)
}

// addBarrier adds a barrier. If it returns false, there is nothing to wait for, and done is not called.
func (c *core) addBarrier(id string, last *meshv1.Position, done func()) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed {
		return false
	}
	return c.barriers.add(id, last, done)
}

// handleHello records which router process a stream leads to. It returns false if the stream is redundant or outdated,
// and must end.
func (c *core) handleHello(stream *routerStream, hello *meshv1.Hello) bool {
	c.mu.Lock()
	defer c.mu.Unlock()

	stream.id = hello.GetId()
	stream.incarnation = hello.GetIncarnation()
	stream.site = hello.GetSite()

	accepted := !c.fleet.isRedundant(stream) && !c.fleet.isOutdated(stream)
	c.gaps.greet(stream, accepted)
	return accepted
}

// handleView stores the view of the stream's router. The stream is attached after its first
// view. It returns false if a stream to a later process of this router was attached
// between the hello and the first view.
func (c *core) handleView(stream *routerStream, message *meshv1.View, fx *effects) bool {
	next := decodeView(message)
	c.mu.Lock()
	defer c.mu.Unlock()
	defer c.continueAnnouncing(fx)

	first := stream.view == nil
	if first && c.fleet.isOutdated(stream) {
		return false
	}

	viewChanged := first || stream.view.hash != next.hash
	if !first && stream.lag.late(c.clock.now) {
		c.gaps.noteLateOwners(stream.view.ring, next.ring)
	}
	stream.view = next

	if first {
		c.gaps.attach(stream, fx)
		if old := c.fleet.streams[stream.id]; old != nil && !stream.bootstrap {
			old.waiting = nil // the announcement on the new stream takes over these joins
		}
		c.fleet.attach(stream)
	}

	adoptedNewView := c.elect(fx)
	routerCaughtUp := viewChanged && next.hash == c.fleet.adopted.hash
	switch {
	case adoptedNewView: // elect has begun an announcement to all routers
	case c.fleet.streams[stream.id] != stream: // a bootstrap stream or a replaced one gets no interests
	case first:
		c.interests.announceTo(stream)
	case routerCaughtUp && len(stream.waiting) > 0:
		// The router has the topics already, announced under this view. A ping
		// returns an acknowledgement with the new view, which confirms joins.
		stream.ping(c.fleet.adopted)
	}

	// Publishes and barriers may have been waiting for a stream to this router.
	if first {
		c.publisher.sendAllBuffered(fx)
	}
	if first && !stream.bootstrap {
		c.barriers.attach(stream)
	}
	return true
}

// detach removes a stream that has ended. The stream may never have been attached.
func (c *core) detach(stream *routerStream, fx *effects) {
	c.mu.Lock()
	defer c.mu.Unlock()
	defer c.continueAnnouncing(fx)

	if stream.process != nil && !stream.bootstrap {
		stream.process.openStreams--
	}
	if !c.fleet.attached[stream] {
		return
	}
	c.fleet.detach(stream)
	stream.waiting = nil

	// The election comes first, so that retries go to the owners that the remaining routers report.
	c.elect(fx)
	c.gaps.detach(stream, fx)
	fx.lostAll = c.gaps.lostWith(stream)
	c.publisher.failOrRetry(stream, fx)
}

// elect holds an election, and reports whether the adopted view has changed. Topics and publishes follow a new view.
func (c *core) elect(fx *effects) bool {
	previous := c.fleet.adopted.ring
	changed := c.fleet.elect()
	if changed {
		c.interests.announceAll(previous)
		c.publisher.sendAllBuffered(fx)
	}
	return changed
}

// continueAnnouncing makes one more step, and leaves any further ones to another goroutine than the stream's receiver.
func (c *core) continueAnnouncing(fx *effects) { fx.announcing = c.interests.announceStep() }

// announceRest completes all announcements. It releases mu between their steps.
func (c *core) announceRest() {
	for more := true; more; {
		c.mu.Lock()
		more = c.interests.announceStep()
		c.mu.Unlock()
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

	c.interests.confirmJoins(stream, fx)
	c.barriers.complete(stream.id, fx)
	c.reach.watchReady()
}

// handleDelivered records that the hub has the deliveries of a stream before next.
func (c *core) handleDelivered(stream *routerStream, next *meshv1.Position, fx *effects) {
	c.mu.Lock()
	defer c.mu.Unlock()

	stream.session = next.GetSession()
	stream.delivered = next.GetNumber() - 1

	if len(c.barriers.waiting) > 0 {
		c.barriers.complete(stream.id, fx)
	}
}

func (c *core) members(role cluster.Role) []member {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.fleet.members(role)
}

// position returns the position of the last delivery from a router on earlier streams.
func (c *core) position(id string) *meshv1.Position {
	c.mu.Lock()
	p := c.gaps.processes[id]
	c.mu.Unlock()
	if p == nil {
		return nil
	}
	return p.cursor.position()
}

// tick handles all timeouts. It is called every [TickInterval], and also when an attached stream ends, so that a
// pause of this process is known before the edge decides whether messages are lost.
func (c *core) tick(now time.Time, fx *effects) {
	c.mu.Lock()
	defer c.mu.Unlock()

	if elapsed := c.clock.advance(now); elapsed >= behindTime {
		c.gaps.notePause()
	}

	c.publisher.expire(c.clock.cutoff(), fx)
	c.barriers.completeAll(fx)
	for _, stream := range c.fleet.streams {
		stream.measureLag(c.clock.now, c.fleet.adopted)
	}
	c.interests.tick(fx)

	if c.closed {
		return
	}
	c.gaps.tick(fx)
	c.reach.watchOwners(fx)
	c.reach.watchReady()
}

// finished reports whether no publish and no step waits for a response.
func (c *core) finished() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, stream := range c.fleet.streams {
		if stream.ackedStep < stream.lastStep {
			return false
		}
	}
	return len(c.publisher.flows) == 0
}

// close rejects new publishes, fails the buffered ones, and reports to the routers that this edge stops. Publishes in
// flight can still get their responses.
func (c *core) close(fx *effects) {
	c.mu.Lock()
	defer c.mu.Unlock()

	c.closed = true
	c.reach.ready = false
	c.barriers.close(fx)
	c.publisher.expireBuffered(c.clock.now, fx)

	// Without this step, a router could take the end of the stream for a network partition.
	for _, stream := range c.fleet.streams {
		stream.sendStep(&meshv1.Interest{View: c.fleet.adopted.hash, Stopping: true})
	}
}
