package http1

import (
	"cmp"
	"context"
	"net/url"
	"slices"
	"sync"
)

// pool gives each call a connection. A call that finds no idle one starts a dial, and then takes whichever connection
// is free first. So a dial that hangs, or that waits for a descriptor, delays no call while other connections work.
type pool struct {
	cfg Config

	mu      sync.Mutex // guards the fields below
	open    int        // connections and dials
	idle    []*conn    // the oldest first; empty while calls wait
	waiting []*waiter  // the oldest first
	dialing []*waiter  // whose dials run, even if they no longer wait
	closing bool       // connections do not become idle
}

// waiter is a call without a connection. Whoever removes it from [pool.waiting] calls finish.
type waiter struct {
	ctx      context.Context
	to       *url.URL
	stopDial context.CancelFunc // nil before its dial

	done chan struct{} // closed when conn or err is set
	conn *conn
	err  error
}

func (w *waiter) finish(c *conn, err error) {
	w.conn, w.err = c, err
	close(w.done)
}

// get returns a connection that was open and silent a moment ago. The caller must pass it to put or discard.
func (p *pool) get(ctx context.Context, to *url.URL) (*conn, error) {
	for ctx.Err() == nil {
		c, w := p.takeOrEnqueue(ctx, to)
		if w != nil {
			return p.await(w)
		}

		usable := c.wake()
		if usable {
			return c, nil
		}
		p.discard(c)
	}
	return nil, context.Cause(ctx)
}

// takeOrEnqueue prefers the connection that was used last, so that those which the load does not need expire.
func (p *pool) takeOrEnqueue(ctx context.Context, to *url.URL) (*conn, *waiter) {
	p.mu.Lock()
	defer p.mu.Unlock()

	p.closing = false
	if last := len(p.idle) - 1; last >= 0 {
		c := p.idle[last]
		p.idle = slices.Delete(p.idle, last, last+1)
		return c, nil
	}

	w := &waiter{ctx: ctx, to: to, done: make(chan struct{})}
	p.waiting = append(p.waiting, w)
	p.startDial()
	return nil, w
}

func (p *pool) await(w *waiter) (*conn, error) {
	select {
	case <-w.done:
	case <-w.ctx.Done():
		p.offer(w, nil, w.ctx.Err())
	}

	if err := cmp.Or(context.Cause(w.ctx), w.err); err != nil {
		if w.conn != nil {
			p.put(w.conn)
		}
		return nil, err
	}

	// Another dial would have no pause and no bound if the server closes each connection at once.
	if err := w.conn.checkIdle(); err != nil {
		p.discard(w.conn)
		return nil, err
	}
	return w.conn, nil
}

// offer ends the wait of a call, unless it has ended already.
func (p *pool) offer(w *waiter, c *conn, err error) (taken bool) {
	p.mu.Lock()
	defer p.mu.Unlock()

	taken = remove(&p.waiting, w)
	if taken {
		w.finish(c, err)
	}
	return taken
}

// startDial dials for the oldest call that has no dial, if the limit allows it. The caller holds mu.
func (p *pool) startDial() {
	full := p.cfg.MaxConns > 0 && p.open >= p.cfg.MaxConns
	next := slices.IndexFunc(p.waiting, func(w *waiter) bool { return w.stopDial == nil })
	if full || next < 0 {
		return
	}

	w := p.waiting[next]
	ctx, stop := context.WithCancel(context.WithoutCancel(w.ctx)) // a later call can use the connection
	w.stopDial = stop
	p.open++
	p.dialing = append(p.dialing, w)
	go func() {
		defer stop()
		p.dial(ctx, w)
	}()
}

func (p *pool) dial(ctx context.Context, w *waiter) {
	c, err := p.cfg.connect(ctx, w.to)
	p.mu.Lock()
	remove(&p.dialing, w)
	p.mu.Unlock()

	taken := p.offer(w, c, err)
	switch {
	case err != nil:
		p.vacate()
	case !taken:
		p.put(c)
	}
}

// put takes back a connection that can have another call.
func (p *pool) put(c *conn) {
	c.reused = true
	kept := true

	p.mu.Lock()
	switch {
	case len(p.waiting) > 0:
		p.waiting[0].finish(c, nil)
		p.waiting = slices.Delete(p.waiting, 0, 1)
	case p.closing:
		kept = false
	default:
		p.addIdle(c)
	}
	p.mu.Unlock()

	if !kept {
		p.discard(c)
	}
}

// discard closes a connection that is not idle.
func (p *pool) discard(c *conn) {
	c.close()
	p.vacate()
}

// vacate frees the place of a connection or a dial.
func (p *pool) vacate() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.open--
	p.startDial()
}

// remove deletes an element from a list, and reports whether it was there.
func remove[T comparable](list *[]T, element T) bool {
	i := slices.Index(*list, element)
	if i >= 0 {
		*list = slices.Delete(*list, i, i+1)
	}
	return i >= 0
}
