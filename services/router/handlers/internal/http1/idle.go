package http1

import (
	"slices"
	"time"
)

// unwatchedTime is how long an idle connection has no reader. A busy one gets its next call sooner, and so never needs
// a goroutine. The time only delays the close of a connection that the server has left, because each call checks its
// connection itself.
const unwatchedTime = 100 * time.Millisecond

// addIdle keeps a connection for later calls. The caller holds mu.
func (p *pool) addIdle(c *conn) {
	p.idle = append(p.idle, c)
	c.reading = false
	c.expires = time.Now().Add(p.cfg.IdleTime).Round(0) // only the wall clock runs while a machine is suspended

	if c.watch == nil {
		c.watch = time.AfterFunc(unwatchedTime, func() { p.watch(c) })
	} else {
		c.watch.Reset(unwatchedTime)
	}
}

// watch closes an idle connection when it expires, or when the server closes it or sends something.
func (p *pool) watch(c *conn) {
	defer func() { c.watched <- struct{}{} }()

	// Without the lock, this deadline could replace the one with which a call interrupts the read.
	var err error
	p.mu.Lock()
	idle := slices.Contains(p.idle, c)
	if idle {
		c.reading = true
		err = c.socket.SetReadDeadline(time.Now().Add(p.cfg.IdleTime - unwatchedTime))
	}
	p.mu.Unlock()

	if idle && err == nil {
		_, _ = c.in.Peek(1) // each result ends the connection, unless a call has taken it, and then reads again
	}

	p.mu.Lock()
	idle = remove(&p.idle, c)
	p.mu.Unlock()
	if idle {
		c.logSurplus()
		p.discard(c)
	}
}

// wake ends the watch of a connection that is no longer idle, and reports whether a call can use it.
func (c *conn) wake() (usable bool) {
	watching := !c.watch.Stop()
	switch {
	case c.reading:
		if err := c.socket.SetReadDeadline(time.Now()); err != nil {
			return false // it is closed
		}
		<-c.watched
		if err := c.socket.SetReadDeadline(time.Time{}); err != nil {
			return false
		}
	case watching:
		<-c.watched
	}

	return time.Now().Before(c.expires) && c.checkIdle() == nil
}

// closeIdle ends the connections and the dials that no call needs.
func (p *pool) closeIdle() {
	p.mu.Lock()
	idle := p.idle
	p.idle = nil
	p.closing = true
	for _, w := range p.dialing {
		if !slices.Contains(p.waiting, w) {
			w.stopDial()
		}
	}
	p.mu.Unlock()

	for _, c := range idle {
		c.watch.Stop()
		p.discard(c)
	}
}
