package uplink

import (
	"slices"
	"time"

	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
)

// barrier waits for the deliveries that one router has queued for this edge. It sends an empty
// interest step, which routers of every version acknowledge behind these deliveries.
type barrier struct {
	stream *routerStream // that carries the step; nil before the router has one
	seq    uint64        // of the step
	since  time.Time
	done   func()
}

// Flush calls done when the hub has the deliveries that the routers with these ids had queued
// before the call. It does not wait for a router that has left, nor for longer than [OwnerTimeout].
func (u *Uplink) Flush(routers []string, done func()) {
	for i, id := range routers {
		if u.core.await(id, func() { u.Flush(routers[i+1:], done) }) {
			return
		}
	}
	done()
}

// await adds a barrier. If it returns false, there is nothing to wait for, and done is not called.
func (c *core) await(id string, done func()) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.delivers(id) {
		return false
	}
	b := &barrier{since: c.now, done: done}
	c.barriers[id] = append(c.barriers[id], b)
	if p := c.streams[id]; p != nil {
		c.sendBarriers(p, b)
	}
	return true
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

// passBarriers ends the barriers of a router that are acknowledged, or that wait in vain.
func (c *core) passBarriers(id string, fx *effects) {
	all, delivers := c.barriers[id], c.delivers(id)
	n := 0
	for _, b := range all {
		if acked := b.stream != nil && b.seq <= b.stream.acked; !acked && delivers && c.now.Sub(b.since) < OwnerTimeout {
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
