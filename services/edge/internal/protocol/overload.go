package protocol

import (
	"cmp"
	"time"

	"github.com/skein-mesh/skein/internal/pushkey"
	"github.com/skein-mesh/skein/pkg/channel"
	"github.com/skein-mesh/skein/pkg/phx"
	"github.com/skein-mesh/skein/pkg/queue"
	"github.com/skein-mesh/skein/pkg/wsframe"
	"github.com/skein-mesh/skein/services/edge/internal/backoff"
)

const (
	// messageOverhead is the approximate memory of a waiting message without its text, in bytes.
	messageOverhead = 256
	// crowdedBytes may wait in each socket although the edge is above [Limits.AllWaiting], so that
	// a few clients with large messages do not stop the others.
	crowdedBytes = 16 << 10
	// crowdedWait is the time after which a client should repeat a message that found no room.
	crowdedWait = 2 * time.Second
	// burstFactor times [Limits.Waiting] may wait after a pause has ended, also if the edge is tight.
	burstFactor = 8
	// While the edge is not tight, a client can use [Limits.AllWaiting] divided by burstShare, up to maxBurst bytes.
	burstShare, maxBurst = 8, 32 << 20
	// staleBacklog is how long messages can wait before they count as lasting overload. phoenix.js has given up its
	// pushes by then.
	staleBacklog = 10 * time.Second
	// staleJoin is the age from which a join that its client has given up gets no call. A younger
	// one gets it as in Phoenix, because clients may send a join and its leave together.
	staleJoin = time.Second
)

// Waiting returns the approximate memory of what waits for handlers and joins, in bytes.
func (c *Client) Waiting() int {
	if c.pendingBytes == 0 {
		return 0
	}
	return int(c.pendingBytes) + int(c.pending)*messageOverhead
}

// burstBytes returns the memory for a backlog while the edge is not tight.
func (s *step) burstBytes() int {
	return max(min(s.Limits.AllWaiting/burstShare, maxBurst), burstFactor*s.Limits.Waiting)
}

// ceiling returns the memory that a client can get, also for refusals that wait for their turn.
func (s *step) ceiling() int {
	if s.Crowded {
		return 2 * crowdedBytes
	}
	return 2 * s.burstBytes()
}

// fits reports whether a message may wait in c, which may be nil. Half of the ceiling is reserved for
// the channels without a backlog. [Env] defines when the edge is crowded or tight, and limits.go has the pauses.
func (s *step) fits(c *Channel, m message) bool {
	queue := c.waiting()
	switch {
	case s.Crowded:
		return s.Waiting()+int(sizeOf(m.Message)) <= crowdedBytes
	case s.backpressure < shedding || s.Now.Before(s.pauseEnd()): // a pause follows if necessary
		return true
	case isStale(queue, m.arrived) && s.full(): // more messages would only wait until their client gives up
		return false
	case !exceeds(queue, crowdedBytes): // this channel has no backlog, so it may use the reserve
		return s.Waiting() < s.ceiling()
	case s.Tight:
		return s.Waiting() < burstFactor*s.Limits.Waiting
	default:
		return s.Waiting() < s.burstBytes()
	}
}

// isStale reports whether the first message of a queue has waited for longer than staleBacklog.
func isStale(queue []message, now time.Duration) bool {
	return len(queue) > 0 && now-queue[0].arrived > staleBacklog
}

// exceeds reports whether messages need more memory than a limit, without reading all of a long queue.
func exceeds(queue []message, bytes int) bool {
	for i := 0; i < len(queue) && bytes >= 0; i++ {
		bytes -= messageOverhead + int(sizeOf(queue[i].Message))
	}
	return bytes < 0
}

// shedIfFull drops the payload of a message that would have to wait while there is no room for it. The rest of the
// message keeps its place, so that no later push overtakes its refusal. c may be nil. The result is false if the
// method has closed the socket instead.
func (s *step) shedIfFull(c *Channel, topic string, m *message) bool {
	if s.fits(c, *m) {
		return true
	}

	ns := s.Namespaces.Of(topic)
	hasWork := c != nil && c.work != nil
	hasHandler := ns != nil && ns.CallsHandler()
	waits := isJoin(*m) || hasWork || hasHandler
	if !waits {
		return true
	}

	// The key stays, because the refusal of such a push must also fail the pushes that depend on it. A leave needs no
	// payload, so it is still executed.
	var key []byte
	if isPush(*m) && !m.Binary {
		key = pushkey.Only(m.Payload)
	}
	m.Payload = key
	m.shed = eventOf(m.Message) != channel.EventLeave

	atCeiling := s.backpressure == shedding && s.Waiting() >= s.ceiling()
	if atCeiling && len(c.waiting()) > 0 && !c.refusesAtOnce(*m) {
		s.backpressure = blocked
	}
	if sizeOf(m.Message) > crowdedBytes { // even its reply would need too much
		s.broken = true
		s.do(Close{wsframe.CodePolicy, channel.ErrOverloaded.Error()})
	}
	return !s.broken
}

// errShed is the error for a message that [step.shedIfFull] has emptied.
func errShed() error { return queue.RefusalError{RetryAfter: crowdedWait} }

// refusalOf returns the error reply for err, with the time to wait if err has one.
func refusalOf(v phx.Version, joinRef, ref, topic phx.Term, err error) wsframe.Frame {
	wait := queue.RetryAfter(err)
	if wait <= 0 {
		return v.Refusal(joinRef, ref, topic, Reason(err))
	}

	f, _ := v.Reply(phx.Reply{ // never fails for text
		JoinRef: joinRef, Ref: ref, Topic: topic, Status: phx.StatusError, Response: backoff.Reason(Reason(err), wait),
	})
	return f
}

// postpone rejects a join for which the handler has no room. Stock clients join again after their
// own timer, so the reply waits for a part of the time. Other topics of the client continue.
func (j *join) postpone(s *step, wait time.Duration) {
	var hold time.Duration
	if !s.gone() && s.version != phx.Stream { // the client of an event stream keeps to the delay by itself
		hold = backoff.Hold(wait-backoff.Least, cmp.Or(j.OwnerWait, backoff.Patience)-j.age(s))
	}

	err := queue.RefusalError{RetryAfter: wait - hold}
	j.rejectAfter(s, Reason(err), rejection{j.refusal(err), err, JoinRefused}, hold)
}

// age returns the time since the join has arrived.
func (j *join) age(s *step) time.Duration { return s.Now.Sub(s.Start) - j.arrived }

// givenUp reports whether the client has stopped waiting for the join. After its timeout,
// phoenix.js sends a leave, and other clients send the next join.
func (j *join) givenUp(s *step) bool {
	if len(j.channel.waiting()) == 0 || j.age(s) < staleJoin {
		return false
	}

	next := j.channel.waiting()[0]
	if isJoin(next) {
		return true
	}
	forThisChannel := next.JoinRef == phx.Null || next.JoinRef == j.channel.ref
	return eventOf(next.Message) == channel.EventLeave && forThisChannel
}

// releaseParams frees the parameters of the join.
func (j *join) releaseParams(s *step) {
	s.pendingBytes -= int32(len(j.params.Data)) //nolint:gosec // of one frame
	j.params = Payload{}
}
