package uplink

import (
	"slices"
	"time"

	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
)

// barrier waits for the deliveries that one router has queued for this edge. If the position of
// the last one is unknown, it sends an empty interest step, which routers of every version
// acknowledge behind these deliveries.
type barrier struct {
	stream *routerStream // that it waits for; nil before the router has one
	seq    uint64        // of the step; 0 without one
	number uint64        // of the last delivery, if there is no step
	since  time.Time
	done   func()
}

func (b *barrier) reached() bool {
	if b.seq == 0 {
		return b.stream != nil && b.number <= b.stream.delivered
	}
	return b.seq <= b.stream.acked
}

// FlushUntil calls done when the hub has the deliveries that the routers with these ids had queued
// before the call. It does not wait for a router that has left, nor for longer than [OwnerTimeout].
// It needs no round trip to the router that has queued last. last may be nil.
func (u *Uplink) FlushUntil(routers []string, last *meshv1.Position, done func()) {
	for i, id := range routers {
		if u.core.await(id, last, func() { u.FlushUntil(routers[i+1:], last, done) }) {
			return
		}
	}
	done()
}

// await adds a barrier. If it returns false, there is nothing to wait for, and done is not called.
func (c *core) await(id string, last *meshv1.Position, done func()) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	p := c.streams[id]
	numbered := p != nil && p.session != 0 && p.session == last.GetSession() // sessions are random, so last is of this router
	if !c.delivers(id) || numbered && last.GetNumber() <= p.delivered {
		return false
	}
	b := &barrier{since: c.now, done: done}
	c.barriers[id] = append(c.barriers[id], b)
	if numbered {
		b.stream, b.number = p, last.GetNumber()
	} else if p != nil {
		c.sendBarriers(p, b)
	}
	return true
}

// handleDelivered records that the hub has the deliveries of a stream before next.
func (c *core) handleDelivered(p *routerStream, next *meshv1.Position, fx *effects) {
	c.mu.Lock()
	defer c.mu.Unlock()
	p.session, p.delivered = next.GetSession(), next.GetNumber()-1
	if len(c.barriers) > 0 {
		c.passBarriers(p.id, fx)
	}
}

// delivers reports whether deliveries of a router can still arrive. The next stream to an owner
// continues after the last delivery.
func (c *core) delivers(id string) bool {
	return !c.closed && (c.streams[id] != nil || c.adopted.ring.Has(id))
}

func (c *core) sendBarriers(p *routerStream, all ...*barrier) {
	if len(all) == 0 {
		return
	}
	seq := p.step(&meshv1.Interest{View: c.adopted.hash})
	for _, b := range all {
		b.stream, b.seq = p, seq
	}
}

// passBarriers ends the barriers of a router that are reached, or that wait in vain.
func (c *core) passBarriers(id string, fx *effects) {
	all, delivers := c.barriers[id], c.delivers(id)
	n := 0
	for _, b := range all {
		if !b.reached() && delivers && c.now.Sub(b.since) < c.timeout.Extend(OwnerTimeout) {
			break
		}
		fx.flushed = append(fx.flushed, b.done)
		n++
	}
	if n == len(all) {
		delete(c.barriers, id)
	} else if n > 0 {
		c.barriers[id] = slices.Delete(all, 0, n)
	}
}

func (c *core) passAllBarriers(fx *effects) {
	for id := range c.barriers {
		c.passBarriers(id, fx)
	}
}
