package verify

import (
	"sync"
	"time"

	"github.com/skein-mesh/skein/cmd/skein/internal/sequence"
)

// deliveries compares the sent messages with the received messages. It does no I/O. All
// methods may be called concurrently.
//
// A subscriber must receive each acknowledged message that was sent while its channel was
// joined. Messages without an acknowledgement may be lost. If the subscribers resume, they
// must also receive the messages that were sent while they reconnected.
//
// The end of a channel cuts off the messages that are on their way, and no clock tells how many these are: the edge
// can be far behind, and so can this process. So a message of an ended channel is lost only if the connection itself
// shows that: a later message of its flow arrived, or the flow stood still for [stalledRounds].
type deliveries struct {
	mu          sync.Mutex
	resume      bool // subscribers resume
	publishers  int
	flows       []flow // at the index topic*publishers + publisher
	subscribers []subscriber
}

// flow has the messages of one publisher to one topic, numbered from 0.
type flow struct {
	sent         uint64
	acknowledged sequence.Set
}

// subscriber has the received messages by flow.
type subscriber struct {
	flows      []received
	ownArrive  bool // it receives its own messages; with push: relay_others they go only to other clients
	duplicated int
	gaps       []gap

	// Only if the subscribers resume.
	incomplete  int           // number of flows without a channel, or with missing messages
	interrupted time.Time     // when it became incomplete
	catchUp     time.Duration // the longest time until it was complete again
}

// received has the messages of one flow that one subscriber received.
type received struct {
	subscribed bool   // has joined at least once
	joined     bool   // is joined now
	first      uint64 // number of the first message after the first join
	from       uint64 // number of the first message after the current join
	current    sequence.Set
	reordered  sequence.Set // numbers that arrived after a higher number
	incomplete bool         // counted in subscriber.incomplete
	catchUpTo  uint64       // after a resume, the flow is complete once it has reached this number; otherwise 0

	// The wait for the next message of the current channel.
	awaited uint64 // number after the last message that was acknowledged when the wait began
	rounds  int    // number of rounds since the wait began
	overdue uint64 // value of awaited in the latest wait that lasted for stalledRounds

	// Messages of earlier channels.
	earlier sequence.Set // the messages that arrived
	owed    sequence.Set // the messages that had to arrive if they were acknowledged
}

// gap records when a subscriber received a message after missing ones.
type gap struct {
	flow  int
	until uint64 // number of the received message
	time  time.Time
}

// maxGaps limits the memory for a subscriber that repeatedly misses messages.
const maxGaps = 1000

// stalledRounds is the number of answered heartbeats after which an awaited message is overdue. They take longer than
// an edge needs to close the channels of an unreachable router.
const stalledRounds = 10

// backend is the number of the publisher that uses gRPC.
const backend = 0

// publisherOf returns the publisher number of a subscriber.
func publisherOf(subscriber int) int { return subscriber + 1 }

func newDeliveries(topics, publishers, subscribers int, resume bool) *deliveries {
	d := &deliveries{resume: resume, publishers: publishers, flows: make([]flow, topics*publishers), subscribers: make([]subscriber, subscribers)}
	for i := range d.subscribers {
		d.subscribers[i].flows = make([]received, len(d.flows))
	}
	return d
}

// send numbers the next message of a publisher to a topic.
func (d *deliveries) send(publisher, topic int) uint64 {
	d.mu.Lock()
	defer d.mu.Unlock()
	f := &d.flows[topic*d.publishers+publisher]
	f.sent++
	return f.sent - 1
}

// acknowledge records that the fleet accepted a message.
func (d *deliveries) acknowledge(publisher, topic int, n uint64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if f := &d.flows[topic*d.publishers+publisher]; n < f.sent {
		f.acknowledged.Add(n)
	}
}

// round counts a round of a subscriber (see [client.probe]), and reports whether it awaits a message. If so, the caller
// must send a heartbeat, and must have the reply before it calls round again.
func (d *deliveries) round(subscriber int) (waits bool) {
	d.mu.Lock()
	defer d.mu.Unlock()

	s := &d.subscribers[subscriber]
	for i := range s.flows {
		r := &s.flows[i]
		if !r.joined || !d.receives(subscriber, i) {
			continue
		}

		acknowledged := d.flows[i].acknowledged.Next()
		if r.next() >= r.awaited {
			r.awaited = acknowledged // these usually arrive before the next round, so they need no heartbeat yet
			continue
		}

		if r.rounds == stalledRounds {
			r.overdue = r.awaited
			r.awaited = acknowledged
			r.rounds = 0
		}
		r.rounds++
		waits = true
	}
	return waits
}

// receives reports whether the messages of a flow are meant for a subscriber. The caller holds mu.
func (d *deliveries) receives(subscriber, i int) bool {
	return d.subscribers[subscriber].ownArrive || i%d.publishers != publisherOf(subscriber)
}

// next returns the number of the message that should arrive next.
func (r *received) next() uint64 { return max(r.current.Next(), r.from) }

// due returns the number after the last message that cannot be on its way any more.
func (r *received) due() uint64 { return max(r.current.Next(), r.overdue) }

// endWait forgets the wait for a message.
func (r *received) endWait() { r.awaited, r.rounds, r.overdue = 0, 0, 0 }

// join records that a subscriber joined a topic. If recovered is set, it continues after the
// last message that it received.
func (d *deliveries) join(subscriber, topic int, recovered bool, now time.Time) {
	d.mu.Lock()
	defer d.mu.Unlock()

	s := &d.subscribers[subscriber]
	for i := topic * d.publishers; i < (topic+1)*d.publishers; i++ {
		r := &s.flows[i]
		r.joined = true
		r.endWait()
		if recovered && r.subscribed {
			r.catchUpTo = d.flows[i].acknowledged.Next()
			if !d.receives(subscriber, i) {
				r.catchUpTo = 0
			}
		} else {
			// The client starts afresh, so no further earlier message is owed: the range that ends here is empty.
			r.end(r.from)
			r.from = d.flows[i].sent
			r.catchUpTo = 0
		}

		if !r.subscribed {
			r.subscribed = true
			r.first = r.from
		}
		s.progress(r, now)
	}
}

// end ends the period in which every message from r.from up to until had to arrive once.
func (r *received) end(until uint64) {
	r.owed.AddRange(sequence.Range{First: r.from, End: until})
	r.earlier.Union(r.current)
	r.current = sequence.Set{}
}

// progress updates whether the subscriber has all messages that were acknowledged before it
// resumed.
func (s *subscriber) progress(r *received, now time.Time) {
	if !r.incomplete || !r.joined || r.current.Next() < r.catchUpTo {
		return
	}

	r.incomplete = false
	s.incomplete--
	if s.incomplete == 0 {
		s.catchUp = max(s.catchUp, now.Sub(s.interrupted))
	}
}

// leave records that the channel of a subscriber ended. If the subscribers resume, join decides what they must
// receive.
func (d *deliveries) leave(subscriber, topic int, now time.Time) {
	d.mu.Lock()
	defer d.mu.Unlock()

	s := &d.subscribers[subscriber]
	for i := topic * d.publishers; i < (topic+1)*d.publishers; i++ {
		r := &s.flows[i]
		if !r.joined {
			continue
		}

		r.joined = false
		if d.resume {
			if s.incomplete == 0 {
				s.interrupted = now
			}
			if !r.incomplete {
				r.incomplete = true
				s.incomplete++
			}
			continue
		}
		r.end(r.due())
	}
}

// deliver records that a subscriber received a message.
func (d *deliveries) deliver(subscriber, publisher, topic int, n uint64, now time.Time) {
	if publisher < 0 || publisher >= d.publishers { // the payload names it, and this run has not sent that message
		return
	}

	d.mu.Lock()
	defer d.mu.Unlock()

	i := topic*d.publishers + publisher
	s := &d.subscribers[subscriber]
	r := &s.flows[i]
	if !r.joined || n >= d.flows[i].sent {
		return
	}

	s.ownArrive = s.ownArrive || publisher == publisherOf(subscriber)
	if n >= r.current.Next() {
		r.endWait() // the flow was late, and has not stalled
	}

	next := r.next()
	isNew := r.current.Add(n)
	switch {
	case !isNew:
		s.duplicated++
	case n < next && n >= r.from:
		r.reordered.Add(n)
	case n > next && len(s.gaps) < maxGaps:
		s.gaps = append(s.gaps, gap{i, n, now})
	}
	s.progress(r, now)
}

// missing returns the acknowledged messages of a flow below the number end that a
// subscriber did not receive. lost has the messages that it should have received,
// whileReconnecting those that were sent around a reconnect. The caller holds mu.
func (d *deliveries) missing(subscriber, i int, end uint64) (lost, whileReconnecting sequence.Set) {
	r := &d.subscribers[subscriber].flows[i]
	var missing sequence.Set
	if r.subscribed && d.receives(subscriber, i) {
		missing.AddRange(sequence.Range{First: r.first, End: end})
	}
	missing = missing.Minus(r.current)
	if missing.Len() == 0 { // the common case
		return missing, missing
	}

	missing = missing.Minus(r.earlier)
	missing = missing.Intersect(d.flows[i].acknowledged)

	var owed sequence.Set
	owed.Union(r.owed)
	if r.joined {
		owed.AddRange(sequence.Range{First: r.from, End: end})
	}
	return missing.Intersect(owed), missing.Minus(owed)
}

// counts has totals of all flows and subscribers.
type counts struct {
	sent, acknowledged, received, lost int
}

// soFar returns the current totals. Messages that may still arrive do not count as lost.
func (d *deliveries) soFar() (c counts) {
	d.mu.Lock()
	defer d.mu.Unlock()

	for i := range d.flows {
		f := &d.flows[i]
		c.sent += int(f.sent) //nolint:gosec // counts messages of one run
		c.acknowledged += f.acknowledged.Len()
		for j := range d.subscribers {
			r := &d.subscribers[j].flows[i]
			lost, _ := d.missing(j, i, max(r.owed.Next(), r.due()))
			c.lost += lost.Len()
			c.received += r.current.Len() + r.earlier.Len()
		}
	}
	return c
}

// result returns the result of one subscriber. publisher and topic return the names for
// its losses.
func (d *deliveries) result(subscriber int, publisher, topic func(int) string) Subscriber {
	d.mu.Lock()
	defer d.mu.Unlock()

	s := &d.subscribers[subscriber]
	result := Subscriber{Duplicated: s.duplicated, CatchUp: s.catchUp.Seconds()}
	for i := range s.flows {
		r, f := &s.flows[i], &d.flows[i]
		lost, whileReconnecting := d.missing(subscriber, i, f.sent)
		reordered := r.reordered.Intersect(f.acknowledged)
		result.Received += r.current.Len() + r.earlier.Len()
		result.Lost += lost.Len()
		result.Missed += whileReconnecting.Len()
		result.Reordered += reordered.Len()

		for _, l := range lost.Ranges() {
			if len(result.Losses) == maxLosses {
				break
			}
			result.Losses = append(result.Losses, Loss{
				Topic: topic(i / d.publishers), Publisher: publisher(i % d.publishers), First: l.First, Last: l.End - 1, Noticed: s.noticed(i, l),
			})
		}
	}
	return result
}

// noticed returns when the first message after a loss arrived, or the zero time if none
// did.
func (s *subscriber) noticed(flow int, lost sequence.Range) time.Time {
	for _, g := range s.gaps {
		if g.flow == flow && g.until >= lost.End {
			return g.time
		}
	}
	return time.Time{}
}
