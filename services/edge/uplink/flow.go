package uplink

import (
	"time"

	"github.com/skein-mesh/skein/internal/callstream"
	"github.com/skein-mesh/skein/pkg/channel"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
)

// flow contains the publishes of one topic that have no response yet. An empty flow is
// removed.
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
	if c.closed || c.guard.holds() {
		return channel.ErrUnavailable
	}
	p := newPublish(b, done, c.now)
	f := c.flows[b.Topic]
	if f == nil {
		f = &flow{topic: b.Topic}
		c.flows[b.Topic] = f
	}
	if len(f.buffered) == 0 {
		if out := c.streamFor(f); out != nil {
			err := c.send(f, out, p)
			c.removeIdleFlow(f)
			return err
		}
	}
	if c.bufferedBytes > 0 && c.bufferedBytes+p.size() > c.limit {
		c.removeIdleFlow(f)
		return channel.ErrOverloaded
	}
	c.buffer(f, p)
	return nil
}

// streamFor returns the stream for the next publish of f, or nil if the publish must
// wait.
func (c *core) streamFor(f *flow) *routerStream {
	p := c.streams[c.adopted.ring.Owner(f.topic)]
	if p == nil || c.guard.closed || f.inFlight > 0 && f.stream != p {
		return nil
	}
	return p
}

func (c *core) send(f *flow, out *routerStream, p *publish) error {
	p.message.Seq = out.window.next()
	if !out.load.Admits(f.topic, p.size()) || out.out.Push(item{publish: p, size: p.size()}) != nil {
		return channel.ErrOverloaded
	}
	out.load.Add(p.size())
	out.window.push(sentPublish{f, p})
	f.stream = out
	f.inFlight++
	return nil
}

func (c *core) buffer(f *flow, p *publish) {
	f.buffered = append(f.buffered, p)
	c.buffered++
	c.bufferedBytes += p.size()
}

// release sends the buffered publishes of f, as far as possible.
func (c *core) release(f *flow, fx *effects) {
	n := 0
	for ; n < len(f.buffered); n++ {
		out := c.streamFor(f)
		if out == nil {
			break
		}
		p := f.buffered[n]
		c.buffered--
		c.bufferedBytes -= p.size()
		if err := c.send(f, out, p); err != nil {
			fx.complete(p, err)
		}
	}
	if n > 0 {
		f.buffered = append(f.buffered[:0:0], f.buffered[n:]...)
	}
	c.removeIdleFlow(f)
}

func (c *core) releaseAll(fx *effects) {
	if c.buffered == 0 {
		return
	}
	for _, f := range c.flows {
		if len(f.buffered) > 0 {
			c.release(f, fx)
		}
	}
}

// handleAcks handles the acknowledgements of p's router.
func (c *core) handleAcks(p *routerStream, acks []*meshv1.PublishAck, fx *effects) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, ack := range acks {
		if t := p.window.take(ack.GetSeq()); t.publish != nil {
			c.completePublish(t, callstream.PublishFailure(ack.GetError()), fx)
		}
	}
}

// completePublish completes a publish that was in flight.
func (c *core) completePublish(t sentPublish, err error, fx *effects) {
	fx.complete(t.publish, err)
	t.flow.inFlight--
	if t.flow.inFlight > 0 {
		return
	}
	if len(t.flow.buffered) > 0 {
		c.release(t.flow, fx)
		return
	}
	c.removeIdleFlow(t.flow)
}

// abandon handles the publishes of a broken stream. Those that the stream may have sent
// fail, unless the next owner can recognize them by their key. The rest is buffered and
// sent over the next stream.
func (c *core) abandon(p *routerStream, fx *effects) {
	last := p.sent.Load()
	back := map[*flow][]*publish{} // the flows of this stream, with their unsent publishes
	for i, t := range p.window.entries {
		switch seq := p.window.base + uint64(i) + 1; {
		case t.publish == nil:
		case seq <= last && len(t.publish.message.GetKey()) == 0:
			t.flow.inFlight--
			fx.complete(t.publish, channel.ErrUnavailable)
			back[t.flow] = append(back[t.flow], nil...)
		default:
			t.flow.inFlight--
			t.publish.fate.Store(queued)
			back[t.flow] = append(back[t.flow], t.publish)
			c.buffered++
			c.bufferedBytes += t.publish.size()
		}
	}
	p.window = window{}
	for f, unsent := range back {
		f.buffered = append(unsent, f.buffered...)
		c.release(f, fx)
	}
}

// expire fails publishes after [OwnerTimeout]. It begins with the buffered ones, so
// that none of them is sent immediately before its timeout.
func (c *core) expire(fx *effects) {
	late := c.now.Add(-c.timeout.Extend(OwnerTimeout))
	if c.buffered > 0 {
		for _, f := range c.flows {
			c.expireBuffered(f, late, fx)
		}
	}
	for p := range c.attached {
		for i := p.window.head; i < len(p.window.entries); i++ {
			if t := p.window.entries[i]; t.publish != nil && !t.publish.at.After(late) {
				p.window.entries[i] = sentPublish{}
				t.publish.fate.CompareAndSwap(queued, givenUp)
				c.completePublish(t, channel.ErrUnavailable, fx)
			}
		}
		p.window.compact()
	}
}

func (c *core) expireBuffered(f *flow, late time.Time, fx *effects) {
	n := 0
	for n < len(f.buffered) && !f.buffered[n].at.After(late) {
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
