package uplink

import (
	"time"

	"github.com/skein-mesh/skein/internal/callstream"
	"github.com/skein-mesh/skein/pkg/channel"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
)

// flow keeps the publishes of one topic in order until they have a result. Each of them is either in flight, which
// means that it is in the window of a stream, or buffered here. Two invariants preserve the order:
//   - All publishes in flight use the same stream.
//   - The buffered publishes are newer than those in flight, and leave the buffer from its front.
//
// The core removes a flow as soon as it is empty. Flows are guarded by the core's mu.
type flow struct {
	topic    string
	stream   *routerStream // stream of the publishes in flight
	inFlight int           // number of publishes in the stream that have no response yet
	buffered []*publish    // in order; waiting for an owner, or for the publishes in flight to an earlier owner
}

// publish sends or buffers b. If it returns an error, done is not called.
func (c *core) publish(b channel.Broadcast, done func(error)) error {
	c.mu.Lock()
	defer c.mu.Unlock()

	if c.closed {
		return channel.ErrUnavailable
	}

	p := newPublish(b, done, c.now)
	f := c.flows[b.Topic]
	if f == nil {
		f = &flow{topic: b.Topic}
		c.flows[b.Topic] = f
	}

	// A new publish must not overtake buffered ones.
	if len(f.buffered) == 0 {
		if stream := c.streamFor(f); stream != nil {
			err := c.send(f, stream, p)
			c.removeIdleFlow(f)
			return err
		}
	}

	// An empty buffer accepts any publish, even one that is larger than the limit.
	bufferFull := c.bufferedBytes > 0 && c.bufferedBytes+p.size() > c.bufferLimit
	if bufferFull {
		c.removeIdleFlow(f)
		return channel.ErrOverloaded
	}
	c.buffer(f, p)
	return nil
}

// streamFor returns the stream for the next publish of f, or nil if the publish must
// wait.
func (c *core) streamFor(f *flow) *routerStream {
	stream := c.streams[c.adopted.ring.Owner(f.topic)]
	couldOvertake := f.inFlight > 0 && f.stream != stream
	if stream == nil || couldOvertake {
		return nil
	}
	return stream
}

// send puts p in flight on a stream, unless the stream's queue is congested or full.
func (c *core) send(f *flow, stream *routerStream, p *publish) error {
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

func (c *core) buffer(f *flow, p *publish) {
	f.buffered = append(f.buffered, p)
	c.buffered++
	c.bufferedBytes += p.size()
}

// sendBuffered sends the buffered publishes of f, as far as possible.
func (c *core) sendBuffered(f *flow, fx *effects) {
	n := 0
	for ; n < len(f.buffered); n++ {
		stream := c.streamFor(f)
		if stream == nil {
			break
		}
		p := f.buffered[n]
		c.buffered--
		c.bufferedBytes -= p.size()
		if err := c.send(f, stream, p); err != nil {
			fx.complete(p, err)
		}
	}

	if n > 0 {
		f.buffered = append(f.buffered[:0:0], f.buffered[n:]...)
	}
	c.removeIdleFlow(f)
}

func (c *core) sendAllBuffered(fx *effects) {
	if c.buffered == 0 {
		return
	}
	for _, f := range c.flows {
		if len(f.buffered) > 0 {
			c.sendBuffered(f, fx)
		}
	}
}

// handleAcks handles the acknowledgements of the stream's router.
func (c *core) handleAcks(stream *routerStream, acks []*meshv1.PublishAck, fx *effects) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, ack := range acks {
		entry := stream.window.take(ack.GetSeq())
		if entry.publish != nil {
			c.completePublish(entry, callstream.PublishFailure(ack.GetError()), fx)
		}
	}
}

// completePublish completes a publish that was in flight.
func (c *core) completePublish(entry windowEntry, err error, fx *effects) {
	fx.complete(entry.publish, err)
	entry.flow.inFlight--
	if entry.flow.inFlight > 0 {
		return
	}

	// Nothing can be overtaken any more, so the flow may move to another stream.
	if len(entry.flow.buffered) > 0 {
		c.sendBuffered(entry.flow, fx)
		return
	}
	c.removeIdleFlow(entry.flow)
}

// failOrRetry handles the publishes that were in flight when a stream ended. A publish that the router may have
// received fails, unless it has a key by which a history recognizes the duplicate. The others return to the buffers
// of their flows, and are sent again.
func (c *core) failOrRetry(stream *routerStream, fx *effects) {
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
			c.buffered++
			c.bufferedBytes += entry.publish.size()
		}
	}
	stream.window = window{}

	// The retries are older than the publishes that were already buffered.
	for f, publishes := range retries {
		f.buffered = append(publishes, f.buffered...)
		c.sendBuffered(f, fx)
	}
}

// expirePublishes fails the publishes that began at or before cutoff. It begins with the buffered ones, so
// that none of them is sent immediately before its timeout.
func (c *core) expirePublishes(cutoff time.Time, fx *effects) {
	if c.buffered > 0 {
		for _, f := range c.flows {
			c.expireBuffered(f, cutoff, fx)
		}
	}

	for stream := range c.attached {
		for i := stream.window.head; i < len(stream.window.entries); i++ {
			entry := stream.window.entries[i]
			overdue := entry.publish != nil && !entry.publish.since.After(cutoff)
			if overdue {
				stream.window.entries[i] = windowEntry{}
				entry.publish.state.CompareAndSwap(queued, expired)
				c.completePublish(entry, channel.ErrUnavailable, fx)
			}
		}
		stream.window.compact()
	}
}

// expireBuffered fails the buffered publishes of f that began at or before cutoff.
func (c *core) expireBuffered(f *flow, cutoff time.Time, fx *effects) {
	n := 0
	for n < len(f.buffered) && !f.buffered[n].since.After(cutoff) {
		fx.complete(f.buffered[n], channel.ErrUnavailable)
		c.buffered--
		c.bufferedBytes -= f.buffered[n].size()
		n++
	}

	if n > 0 {
		f.buffered = append(f.buffered[:0:0], f.buffered[n:]...)
		c.removeIdleFlow(f)
	}
}

// removeIdleFlow removes f if it is empty.
func (c *core) removeIdleFlow(f *flow) {
	if f.inFlight > 0 || len(f.buffered) > 0 {
		return
	}
	delete(c.flows, f.topic)
}
