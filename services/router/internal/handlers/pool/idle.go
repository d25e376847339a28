package pool

import (
	"slices"
	"time"
)

const (
	// unwatchedTime is how long an idle connection has no reader. A busy one gets its next call sooner, and so never
	// needs a goroutine. The time only delays the close of a connection that the server has left, because each call
	// checks its connection itself.
	unwatchedTime = 100 * time.Millisecond
	// maxWarm is how many connections stay ready for longer than idleTime, at most.
	maxWarm = 4
	// trimInterval is the least time between the closes of two dispensable connections. It bounds the further
	// handshakes, and the ports that closed connections block.
	trimInterval = 20 * time.Millisecond
	// trimShare says that at least one in so many dispensable connections must be closed. If they come faster, the next
	// calls take them at once, and each close would only cause a handshake.
	trimShare = 10
)

// schedule sets the timer of an idle connection to the next moment at which tend has work.
func (p *Pool) schedule(c *conn, now time.Time) {
	idle := c.idle(now)
	next := unwatchedTime
	if c.watched {
		next = p.deadline(c, now)
		if idle < idleTime {
			next = min(next, idleTime)
		}
		if idle < margin && p.needsSpare(c, now) {
			next = min(next, margin)
		}
	}

	if c.timer == nil {
		c.timer = time.AfterFunc(next-idle, func() { p.tend(c) })
		return
	}
	c.timer.Reset(next - idle)
}

// deadline returns the idle time at which a connection has done its job.
func (p *Pool) deadline(c *conn, now time.Time) time.Duration {
	switch c {
	case p.proof.young:
		return proofTime
	case p.proof.elder:
		return c.stated.bound() + margin
	}

	untilTooOld := maxAge - now.Sub(c.born)
	return min(p.idleLimit(c), c.idle(now)+untilTooOld)
}

// tend looks after a connection whose timer has fired.
func (p *Pool) tend(c *conn) {
	p.mu.Lock()
	if c.calls == 0 && !c.closed {
		p.review(c, time.Now())
	}
	p.unlock()

	if err := c.probes.apply(c.wire); err != nil {
		p.sawEnd(c) // nothing would show that its machine has vanished
	}
}

// review takes the steps that are due for an idle connection.
func (p *Pool) review(c *conn, now time.Time) {
	idle := c.idle(now)
	if !c.watched && idle >= unwatchedTime {
		c.watched = true
		c.watch(func() { p.sawEnd(c) })
	}

	switch {
	case p.proof.has(c):
		if idle >= p.deadline(c, now) {
			p.conclude(c, now)
		}
	case !p.usable(c, now):
		p.retire(c, now)
	case idle >= margin && p.needsSpare(c, now):
		p.renew(c)
	}
	if idle >= idleTime {
		p.retireSurplus(now)
	}
	if c.closed {
		return
	}

	if c != p.proof.young && idle >= idleTime {
		c.warm = true
		c.probes.wanted.Store(true)
	}
	p.schedule(c, now)
}

// dispensable reports whether a connection of HTTP/1.1 can be closed after a call that took so long. That requires that
// another one is ready for the next call, and that a new one would add at most a tenth to such a call.
//
// An idle connection can occupy a worker even briefly: before version 7, each one holds a thread of Puma for 0.2 s. A
// server that states its keep-alive time has invited them.
func (p *Pool) dispensable(c *conn, took time.Duration) bool {
	invited := c.multiplexed || c.stated.timeout > 0
	surplus := len(p.ready) > 0 && len(p.waiting) == 0
	return !invited && surplus && p.proof.handshake < took/10
}

// trims paces the closes of dispensable connections.
type trims struct {
	decided     time.Time // the last time at which a close was due
	dispensable int       // connections since then
}

// allow counts a dispensable connection, and reports whether to close it.
func (t *trims) allow(now time.Time) bool {
	t.dispensable++
	if now.Sub(t.decided) < trimInterval {
		return false
	}

	keepsUp := t.dispensable <= trimShare
	*t = trims{decided: now}
	return keepsUp
}

// warmLimit returns how many connections may stay ready during a pause, beside the elder.
//
// With HTTP/1.1, each of them can occupy a worker, or a place at a load balancer, that the app's other requests need.
// So the pool leaves one free of those that it has seen, and one of those that the operator has given it. Calls that
// never overlap show no third place, so the first warm connection needs no such evidence.
func (p *Pool) warmLimit() int {
	if p.multiplexed {
		return maxWarm
	}

	const elderAndFree = 2
	limit := max(p.proof.places-elderAndFree, 1)
	if calls := p.cfg.Calls(); calls > 0 {
		limit = min(limit, max(calls-elderAndFree, 0))
	}
	return min(limit, maxWarm)
}

// retireSurplus retires each warm connection to which a call would prefer as many others as may stay.
func (p *Pool) retireSurplus(now time.Time) {
	all := slices.Clone(p.ready)
	for _, c := range all[:max(len(all)-p.warmLimit(), 0)] {
		if c.calls == 0 && c.idle(now) >= idleTime {
			p.retire(c, now)
		}
	}
}

// sawEnd is called when a watched connection has ended.
func (p *Pool) sawEnd(c *conn) {
	p.mu.Lock()
	defer p.unlock()

	c.broken = true
	if c.calls == 0 && !c.closed {
		now := time.Now()
		p.closedByPeer(c, c.idle(now), now)
		p.end(c)
	}
}

// sweep applies new evidence to the connections that can take calls.
func (p *Pool) sweep(now time.Time) {
	for _, c := range slices.Clone(p.ready) {
		switch {
		case !p.usable(c, now):
			p.retire(c, now)
		case c.warm && c.calls == 0:
			p.schedule(c, now)
		}
	}
}

// retire gives a connection no further calls. After its last one, it becomes the elder witness, or ends.
func (p *Pool) retire(c *conn, now time.Time) {
	c.retired = true
	remove(&p.ready, c)

	switch {
	case c.calls > 0, c.closed:
	case p.suitsAsElder(c, now):
		p.proof.dismiss(c)
		p.proof.elder = c
		p.schedule(c, now)
	default:
		p.end(c)
	}
}

// end closes a connection that has no call.
func (p *Pool) end(c *conn) {
	if c.closed {
		return
	}
	c.retired, c.closed = true, true
	p.ended = append(p.ended, c)
	if c.answered {
		p.answered--
	}

	remove(&p.ready, c)
	p.proof.dismiss(c)
	if c.timer != nil {
		c.timer.Stop()
	}
}
