package protocol

import (
	"bytes"
	"slices"
	"time"

	"github.com/skein-mesh/skein/pkg/channel"
	"github.com/skein-mesh/skein/pkg/phx"
	"github.com/skein-mesh/skein/pkg/wsframe"
	"github.com/skein-mesh/skein/services/edge/internal/rights"
)

// The topic and event of heartbeats.
const (
	TopicPhoenix   = "phoenix"
	EventHeartbeat = "heartbeat"
)

// replaceWait is the maximum time that a join waits for the pushes of the channel that it replaces.
// The remaining ones are refused. Phoenix has the same timeout.
const replaceWait = 5 * time.Second

const errUnmatched rights.Error = "unmatched topic"

// message is a message of the client that may have to wait.
type message struct {
	phx.Message

	arrived time.Duration // since Settings.Start
	unread  time.Duration // before that; see [Wait]
	shed    bool          // it has lost its payload, and is refused in its turn
}

// work is what a channel waits for, and the messages that wait for the channel.
//
// The channel is busy while join, push or renewal is set, and a join excludes the other two. Messages leave the queue
// in the order of their arrival, except in [Push.renewEarly], and count in the client's pending and pendingBytes
// until then. An idle channel drops its work to save memory, unless it has to remember keyFailed or waits for its
// client's next join. The methods take nil for no work.
type work struct {
	join      *join
	push      *Push     // This push blocks the queue: it waits for a handler, or for the mesh if it has a key.
	renewal   *renewal  // This one blocks it too, while its token is verified.
	queue     []message // The queue belongs to the topic, so a join hands the rest to the next channel.
	replaceBy time.Time // when the first join in queue stops waiting; zero for none
	warnBy    time.Time // in the phase joined: when a warning stops waiting for pushes; zero if none is due
	rejoinBy  time.Time // in the phases warned and standingIn: when the channel stops waiting for the next join
	listed    *Channel  // the ended channel that keeps the user in the presence list while this one stands in
	keyFailed bool      // the client has to repeat the latest push with a key
}

func (c *Channel) ensureWork() *work {
	if c.work == nil {
		c.work = new(work)
	}
	return c.work
}

// pendingJoin returns the join in progress, or nil.
func (c *Channel) pendingJoin() *join {
	if c.work == nil {
		return nil
	}
	return c.work.join
}

// waiting returns the queue. c may be nil.
func (c *Channel) waiting() []message {
	if c == nil || c.work == nil {
		return nil
	}
	return c.work.queue
}

// joinWaits reports whether the queue has a join.
func (w *work) joinWaits() bool { return w != nil && slices.ContainsFunc(w.queue, isJoin) }

// joinOverdue reports whether a join in the queue has waited for replaceWait.
func (w *work) joinOverdue(now time.Time) bool {
	return w != nil && !w.replaceBy.IsZero() && !now.Before(w.replaceBy)
}

// busy reports whether a join or a push blocks the queue.
func (w *work) busy() bool { return w != nil && (w.join != nil || w.push != nil || w.renewal != nil) }

func sizeOf(m phx.Message) int32 {
	size := len(m.JoinRef) + len(m.Ref) + len(m.Topic) + len(m.Event) + len(m.Payload)
	return int32(size) //nolint:gosec // of one frame
}

func eventOf(m phx.Message) string {
	event, _ := m.Event.Text()
	return event
}

func isJoin(m message) bool { return eventOf(m.Message) == channel.EventJoin }

func isPush(m message) bool { return !isJoin(m) && eventOf(m.Message) != channel.EventLeave }

func (e Frame) apply(s *step) {
	s.checkSocket() // The tick may be late.
	if s.gone() || s.broken {
		return
	}

	s.sharedTopic = e.Known
	topic, _ := e.Topic.Text()
	if topic == TopicPhoenix && eventOf(e.Message) == EventHeartbeat {
		s.send(s.version.OK(phx.Null, e.Ref, e.Topic))
	} else {
		s.receive(topic, s.arrival(e.Message))
	}

	s.limitRate()
}

func (Malformed) apply(s *step) {
	if !s.gone() && !s.broken {
		s.broken = true
		s.do(malformed)
		s.do(Close{Code: wsframe.CodeInternal})
	}
}

// apply treats the request like a socket that has closed right after its messages, which are then still handled.
func (e Request) apply(s *step) {
	if !s.banned {
		topic, _ := e.Messages[0].Topic.Text()
		c := s.addPlaceholder(topic)
		for _, m := range e.Messages {
			s.enqueue(c, s.arrival(m))
		}
	}
	Closed{}.apply(s)
}

// receive handles a message now, or after the earlier ones for its topic.
func (s *step) receive(topic string, m message) {
	var c *Channel
	if i := slices.IndexFunc(s.channels, func(c *Channel) bool { return c.Name() == topic }); i >= 0 {
		c = s.channels[i]
		c.checkRights(s) // the tick may be late
	}

	receivesNothing := c != nil && c.phase >= detached
	if receivesNothing && isPush(m) && !c.work.joinWaits() {
		s.refuseUnmatched(m, unmatchedTopic) // the client could not receive the result
		s.advance(c)
		return
	}

	stillOpen := s.shedIfFull(c, topic, &m)
	if !stillOpen {
		s.advance(c)
		return
	}
	if c != nil && c.refusesAtOnce(m) {
		startPush(s, c, eventOf(m.Message), m)
		return
	}

	// A message that need not wait bypasses the queue, which saves a copy of its payload.
	if len(c.waiting()) == 0 {
		next, done := s.handle(c, m)
		if done {
			s.advance(next)
			return
		}
	}

	if c == nil {
		c = s.addPlaceholder(topic)
	}
	s.enqueue(c, m)
	s.advance(c)
}

// addPlaceholder adds a channel that only has the queue of a topic.
func (s *step) addPlaceholder(topic string) *Channel {
	c := &Channel{header: header{topic: topic, version: s.version, phase: ended}}
	s.channels = append(s.channels, c)
	s.changeReach()
	return c
}

func (s *step) enqueue(c *Channel, m message) {
	w := c.ensureWork()
	m.Payload = bytes.Clone(m.Payload)
	w.queue = append(w.queue, m)
	s.pending++
	s.pendingBytes += sizeOf(m.Message)

	// The first join behind a push or a renewal starts replaceWait.
	if w.busy() && w.join == nil && w.replaceBy.IsZero() && isJoin(m) {
		w.replaceBy = s.Now.Add(replaceWait)
	}
}

func (s *step) dequeue(c *Channel) message {
	w := c.work
	m := w.queue[0]
	w.queue[0] = message{} // otherwise the array would keep the payload alive
	w.queue = w.queue[1:]

	s.pending--
	s.pendingBytes -= sizeOf(m.Message)
	return m
}

// advance handles the messages that can continue, and removes a channel that has nothing left to
// do. Every event that concerns a channel ends with it. c may be nil.
func (s *step) advance(c *Channel) {
	for len(c.waiting()) > 0 && !c.work.busy() {
		// The right may have ended while the message waited. The end of the channel can empty the queue.
		c.checkRights(s)
		if len(c.waiting()) == 0 {
			break
		}

		queue := c.work.queue
		m := s.dequeue(c)
		next, done := s.handle(c, m)
		if !done {
			// The message still has to wait, so it gets its place back.
			queue[0] = m
			c.work.queue = queue
			s.pending++
			s.pendingBytes += sizeOf(m.Message)
			return
		}
		c = next
	}

	if c == nil || c.work.busy() {
		return
	}

	// The queue is empty now, so a warning has nothing more to wait for, and a detached channel has done its last work.
	if c.owesWarning() && c.relays == 0 {
		c.warn(s)
	}
	if c.phase == detached {
		c.end(s, c.access().leaveReason)
	}
	if c.phase == ended {
		c.leaveHandler(s)
		s.channels = slices.DeleteFunc(s.channels, func(other *Channel) bool { return other == c })
		s.changeReach()
	}
	remembers := c.phase.awaitsJoin() || c.owesWarning()
	if c.work != nil && !c.work.keyFailed && !remembers {
		c.work = nil
	}
}

// handle handles the first message for the topic of c, unless that has to wait. c may be nil. next
// is the channel of the topic afterwards.
func (s *step) handle(c *Channel, m message) (next *Channel, done bool) {
	if c != nil && c.work.busy() {
		return c, false
	}

	event := eventOf(m.Message)
	noChannel := c == nil || c.phase == ended
	switch {
	case event == channel.EventJoin:
		aboutToMove := s.moving && !s.closed // a client that moves joins here only for its pushes
		if c.relaying() || aboutToMove {
			return c, false
		}
		if c != nil && c.work != nil {
			c.work.replaceBy = time.Time{} // the channel continues if the join is invalid
		}
		return startJoin(s, c, m), true
	case noChannel && event == channel.EventLeave:
		s.send(s.version.OK(m.JoinRef, m.Ref, m.Topic))
	case noChannel, c.phase == standingIn && event != channel.EventLeave:
		s.do(PushRejected{termText(m.Topic), event, errUnmatched.Error(), ""})
		s.refuseUnmatched(m, unmatchedTopic)
	case c.hasOtherRef(m):
		s.do(staleRef)
		if event != channel.EventLeave {
			s.do(PushRejected{c.topic, event, "stale join_ref", ""})
		}
	case event == channel.EventLeave:
		if c.relaying() {
			return c, false
		}
		c.leave(s, m.Message)
	default:
		return c, startPush(s, c, event, m)
	}
	return c, true
}

// relaying reports whether a joined channel has relayed pushes in flight. A leave or a new join then waits, so that
// their replies are sent first. c may be nil.
func (c *Channel) relaying() bool { return c != nil && c.phase.receives() && c.relays > 0 }

// refuseUnmatched sends the error "unmatched topic", for a push without a channel or a join without a namespace.
func (s *step) refuseUnmatched(m message, code ResultCode) {
	if s.Traced && code == unmatchedTopic { // a join has its own span
		a := attempt{name: PushSpan, topic: termText(m.Topic), event: termText(m.Event), wait: s.waitOf(m)}
		s.traceRefusal(a, nil, code, errUnmatched)
	}

	s.do(code)
	s.sendResult(s.version.Refusal(phx.Null, m.Ref, m.Topic, errUnmatched.Error()), errUnmatched)
}

// dropQueue removes the messages that wait for a channel, without a reply.
func (s *step) dropQueue(c *Channel, code ResultCode) {
	for len(c.waiting()) > 0 {
		s.dequeue(c)
		s.do(code)
	}
}

// dropBacklog forgets the messages of a closed socket.
func (s *step) dropBacklog(why error) {
	n := 0
	for _, c := range s.channels {
		n += len(c.waiting())
		s.dropQueue(c, dropped)
	}

	if n > 0 {
		s.do(Dropped{n, why})
	}
}

func (Overloaded) apply(s *step) {
	s.dropBacklog(channel.ErrOverloaded)
	s.advanceAll()
}
