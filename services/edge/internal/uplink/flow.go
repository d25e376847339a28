package uplink

import (
	"time"

	"github.com/skein-mesh/skein/internal/callstream"
	"github.com/skein-mesh/skein/pkg/channel"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
)

// publisher sends each publish to the owner of its topic, and follows it until it has exactly one result. The
// invariants are:
//   - Every flow has at least one publish, either buffered or in flight.
//   - buffered and bufferedBytes are the totals of the buffered publishes of all flows.
//   - Only attached streams have publishes in their windows.
type publisher struct {
	clock       *clock
	fleet       *fleet
	bufferLimit int // maximum size of the buffered publishes, in bytes

	flows         map[string]*flow // by topic
	buffered      int
	bufferedBytes int
}

func newPublisher(clock *clock, fleet *fleet, bufferLimit int) *publisher {
	return &publisher{clock: clock, fleet: fleet, bufferLimit: bufferLimit, flows: map[string]*flow{}}
}

// flow keeps the publishes of one topic in order until they have a result. Each of them is either in flight, which
// means that it is in the window of a stream, or buffered here. Two invariants preserve the order:
//   - All publishes in flight use the same stream.
//   - The buffered publishes are newer than those in flight, and leave the buffer from its front.
type flow struct {
	topic    string
	stream   *routerStream // stream of the publishes in flight
	inFlight int           // number of publishes in the stream that have no response yet
	buffered []*publish    // in order; waiting for an owner, or for the publishes in flight to an earlier owner
}

// publish sends or buffers b. If it returns an error, done is not called.
func (pub *publisher) publish(b channel.Broadcast, done func(error)) error {
	p := newPublish(b, done, pub.clock.now)
	f := pub.flows[b.Topic]
	if f == nil {
		f = &flow{topic: b.Topic}
		pub.flows[b.Topic] = f
	}

	// A new publish must not overtake buffered ones.
	if len(f.buffered) == 0 {
		if stream := pub.streamFor(f); stream != nil {
			err := pub.send(f, stream, p)
			pub.removeIdleFlow(f)
			return err
		}
	}

	// An empty buffer accepts any publish, even one that is larger than the limit.
	bufferFull := pub.bufferedBytes > 0 && pub.bufferedBytes+p.size() > pub.bufferLimit
	if bufferFull {
		pub.removeIdleFlow(f)
		return channel.ErrOverloaded
	}

	f.buffered = append(f.buffered, p)
	pub.buffered++
	pub.bufferedBytes += p.size()
	return nil
}

// streamFor returns the stream for the next publish of f, or nil if the publish must
// wait.
func (pub *publisher) streamFor(f *flow) *routerStream {
	stream := pub.fleet.streams[pub.fleet.adopted.ring.Owner(f.topic)]
	couldOvertake := f.inFlight > 0 && f.stream != stream
	if stream == nil || couldOvertake {
		return nil
	}
	return stream
}

// send puts p in flight on a stream, unless the stream's queue is congested or full.
func (pub *publisher) send(f *flow, stream *routerStream, p *publish) error {
	// The sender can take p as soon as it is queued, so p needs its seq first.
	p.message.Seq = stream.window.next()
	if !stream.load.Admits(f.topic, p.size()) {
		return channel.ErrOverloaded
	}
	if err := stream.out.Push(item{publish: p, size: p.size()}); err != nil {
		return channel.ErrOverloaded
	}

	stream.load.Add(p.size())
	stream.window.push(windowEntry{f, p})
	f.stream = stream
	f.inFlight++
	return nil
}

// sendBuffered sends the buffered publishes of f, as far as possible.
func (pub *publisher) sendBuffered(f *flow, fx *effects) {
	n := 0
	for ; n < len(f.buffered); n++ {
		stream := pub.streamFor(f)
		if stream == nil {
			break
		}
		p := f.buffered[n]
		pub.buffered--
		pub.bufferedBytes -= p.size()
		if err := pub.send(f, stream, p); err != nil {
			fx.complete(p, err)
		}
	}

	if n > 0 {
		f.buffered = append(f.buffered[:0:0], f.buffered[n:]...)
	}
	pub.removeIdleFlow(f)
}

func (pub *publisher) sendAllBuffered(fx *effects) {
	if pub.buffered == 0 {
		return
	}
	for _, f := range pub.flows {
		if len(f.buffered) > 0 {
			pub.sendBuffered(f, fx)
		}
	}
}

// handleAcks handles the acknowledgements of the stream's router.
func (pub *publisher) handleAcks(stream *routerStream, acks []*meshv1.PublishAck, fx *effects) {
	for _, ack := range acks {
		entry := stream.window.take(ack.GetSeq())
		if entry.publish != nil {
			pub.complete(entry, callstream.PublishFailure(ack.GetError()), fx)
		}
	}
}

// complete completes a publish that was in flight.
func (pub *publisher) complete(entry windowEntry, err error, fx *effects) {
	fx.complete(entry.publish, err)
	entry.flow.inFlight--
	if entry.flow.inFlight > 0 {
		return
	}

	// Nothing can be overtaken any more, so the flow may move to another stream.
	if len(entry.flow.buffered) > 0 {
		pub.sendBuffered(entry.flow, fx)
		return
	}
	pub.removeIdleFlow(entry.flow)
}

// failOrRetry handles the publishes that were in flight when a stream ended. A publish that the router may have
// received fails, unless it has a key by which a history recognizes the duplicate. The others return to the buffers
// of their flows, and are sent again.
func (pub *publisher) failOrRetry(stream *routerStream, fx *effects) {
	lastSent := stream.lastPacked.Load()
	retries := map[*flow][]*publish{} // the flows of this stream, with the publishes to send again
	for i, entry := range stream.window.entries {
		if entry.publish == nil {
			continue
		}
		entry.flow.inFlight--

		seq := stream.window.base + uint64(i) + 1
		couldDuplicate := seq <= lastSent && len(entry.publish.message.GetKey()) == 0
		if couldDuplicate {
			fx.complete(entry.publish, channel.ErrUnavailable)
			// The flow needs an entry even without a retry, so that the loop below resumes or removes it.
			retries[entry.flow] = append(retries[entry.flow], nil...)
		} else {
			entry.publish.state.Store(queued)
			retries[entry.flow] = append(retries[entry.flow], entry.publish)
			pub.buffered++
			pub.bufferedBytes += entry.publish.size()
		}
	}
	stream.window = window{}

	// The retries are older than the publishes that were already buffered.
	for f, publishes := range retries {
		f.buffered = append(publishes, f.buffered...)
		pub.sendBuffered(f, fx)
	}
}

// expire fails the publishes that began at or before cutoff. It begins with the buffered ones, so
// that none of them is sent immediately before its timeout.
func (pub *publisher) expire(cutoff time.Time, fx *effects) {
	pub.expireBuffered(cutoff, fx)

	for stream := range pub.fleet.attached {
		for i := stream.window.head; i < len(stream.window.entries); i++ {
			entry := stream.window.entries[i]
			overdue := entry.publish != nil && !entry.publish.since.After(cutoff)
			if overdue {
				stream.window.entries[i] = windowEntry{}
				entry.publish.state.CompareAndSwap(queued, expired)
				pub.complete(entry, channel.ErrUnavailable, fx)
			}
		}
		stream.window.compact()
	}
}

// expireBuffered fails the buffered publishes that began at or before cutoff.
func (pub *publisher) expireBuffered(cutoff time.Time, fx *effects) {
	if pub.buffered == 0 {
		return
	}

	for _, f := range pub.flows {
		n := 0
		for n < len(f.buffered) && !f.buffered[n].since.After(cutoff) {
			fx.complete(f.buffered[n], channel.ErrUnavailable)
			pub.buffered--
			pub.bufferedBytes -= f.buffered[n].size()
			n++
		}

		if n > 0 {
			f.buffered = append(f.buffered[:0:0], f.buffered[n:]...)
			pub.removeIdleFlow(f)
		}
	}
}

// removeIdleFlow removes f if it is empty.
func (pub *publisher) removeIdleFlow(f *flow) {
	if f.inFlight > 0 || len(f.buffered) > 0 {
		return
	}
	delete(pub.flows, f.topic)
}
