package pool

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/skein-mesh/skein/services/router/internal/handlers/http1"
)

var errNoStreams = errors.New("http2: the new connection accepts no requests")

// waiter is a call without a connection. It starts a dial, and then takes whichever connection is free first. So a
// dial that hangs, or that waits for a descriptor, delays no call while other connections work.
//
// Whoever removes it from [Pool.waiting] calls finish. A dial ahead of time has a waiter without a call.
type waiter struct {
	ctx      context.Context
	call     *Call
	stopDial context.CancelFunc // nil before its dial

	done chan struct{} // closed when the call has a connection, or when err is set
	err  error
}

func (w *waiter) finish(err error) {
	w.err = err
	close(w.done)
}

// acquire gives a call a connection that was open and silent a moment ago. Unless it returns an error, the caller
// must call release.
func (p *Pool) acquire(ctx context.Context, call *Call) error {
	for ctx.Err() == nil {
		taken, w := p.takeOrEnqueue(ctx, call)
		switch {
		case w != nil:
			return p.await(w)
		case !taken:
			return p.connectOwn(ctx, call)
		}

		err := call.conn.wake()
		if err == nil {
			return nil
		}
		p.release(call, result{stale: true})
	}
	return context.Cause(ctx)
}

// takeOrEnqueue leases an open connection, or lets the call wait. It does neither while calls share no connections.
func (p *Pool) takeOrEnqueue(ctx context.Context, call *Call) (taken bool, _ *waiter) {
	p.mu.Lock()
	defer p.unlock()

	now := time.Now()
	if now.Sub(p.traffic.latest) >= maxAge {
		p.forget(now) // no connection was left that would have shown a restart
	}
	p.traffic.begin(now)

	if c := p.take(now); c != nil {
		p.lease(call, c, now)
		return true, nil
	}
	if !p.proof.shares && !p.multiplexed {
		return false, nil
	}

	w := &waiter{ctx: ctx, call: call, done: make(chan struct{})}
	p.waiting = append(p.waiting, w)
	p.startDial()
	return false, w
}

// take reserves an open connection, or returns nil. It prefers the one that was used last, so that those which the load
// does not need expire.
func (p *Pool) take(now time.Time) *conn {
	for i, c := range slices.Backward(p.ready) { // removing c moves only the connections after it
		if !p.usable(c, now) {
			p.retire(c, now)
			continue
		}

		reserved := c.reserve()
		switch {
		case reserved && c.multiplexed:
			return c
		case reserved:
			p.ready = slices.Delete(p.ready, i, i+1)
			return c
		case c.calls == 0: // the backend has sent GOAWAY
			p.end(c)
		}
	}
	return nil
}

// lease gives a call a reserved connection.
func (p *Pool) lease(call *Call, c *conn, now time.Time) {
	first := c.served == 0
	call.conn, call.began = c, now
	call.reused = !first || c.timer != nil
	afterPause := call.reused && c.calls == 0 && c.idle(now) >= idleTime
	call.counted = true
	p.active++

	tests := c.awaitsFirstRequest() && p.proof.enlist(c, now)
	call.alone = !c.multiplexed && !tests && !p.proof.shares

	c.calls++
	c.served++
	c.watched = false
	c.warm = c.warm || afterPause
	c.probes.wanted.Store(false)

	// A new connection can wait for a worker that an idle one occupies, and a warm one can lead to a proxy whose
	// server has vanished.
	if !call.alone && (first || afterPause) {
		call.stall = time.AfterFunc(idleTime, p.stalled)
	}

	// Only calls cause dials, so a router without calls opens no connections.
	if c.multiplexed && !c.renewing && now.Sub(c.born) >= renewalAge {
		p.renew(c)
	}
}

func (p *Pool) stalled() {
	p.mu.Lock()
	defer p.unlock()
	p.doubt(time.Now())
}

// connectOwn opens a connection that no other call can take. The dial ends with its call, because a server that closes
// each connection may give it a worker as soon as it is open.
func (p *Pool) connectOwn(ctx context.Context, call *Call) error {
	c, err := p.connect(ctx)
	if err != nil {
		return err
	}

	w := &waiter{ctx: ctx, call: call, done: make(chan struct{})}
	p.mu.Lock()
	p.waiting = append(p.waiting, w)
	p.arrive(w, c, time.Now())
	p.unlock()
	return p.await(w)
}

func (p *Pool) await(w *waiter) error {
	select {
	case <-w.done:
	case <-w.ctx.Done():
		p.mu.Lock()
		p.refuse(w, w.ctx.Err())
		p.unlock()
	}
	if w.err != nil {
		return cmp.Or(context.Cause(w.ctx), w.err)
	}

	// Another dial would have no pause and no bound if the server closes each connection at once.
	err := context.Cause(w.ctx)
	if err == nil {
		err = w.call.conn.wake()
	}
	if err != nil {
		w.call.conn.unreserve()
		p.release(w.call, result{failed: blamesBackend(w.ctx, err)})
	}
	return err
}

// refuse ends the wait of a call with an error, unless it has ended already.
func (p *Pool) refuse(w *waiter, err error) (refused bool) {
	refused = remove(&p.waiting, w)
	if refused {
		w.finish(err)
	}
	return refused
}

// startDial dials for the oldest call that has no dial, if the limit allows it.
func (p *Pool) startDial() {
	next := slices.IndexFunc(p.waiting, func(w *waiter) bool { return w.stopDial == nil })
	if next < 0 {
		return
	}

	open := p.active
	for _, w := range p.dialing {
		if w.call != nil {
			open++
		}
	}
	if limit := p.cfg.Calls(); limit > 0 && open >= limit {
		return
	}

	w := p.waiting[next]
	p.goDial(w, func(c *conn, err error, now time.Time) {
		if err == nil {
			p.arrive(w, c, now)
			return
		}

		refused := p.refuse(w, err)
		if refused && blamesBackend(w.ctx, err) {
			p.fail(false, now)
		}
	})
}

// goDial opens a connection in the background, and passes it to opened under the lock. The dial outlasts its call,
// because a later call can use the connection.
func (p *Pool) goDial(w *waiter, opened func(*conn, error, time.Time)) {
	ctx, stop := context.WithCancel(context.WithoutCancel(w.ctx))
	w.stopDial = stop
	p.dialing = append(p.dialing, w)

	go func() {
		defer stop()
		c, err := p.connect(ctx)

		p.mu.Lock()
		defer p.unlock()
		remove(&p.dialing, w)
		opened(c, err, time.Now())
		p.startDial()
	}()
}

// arrive gives a new connection to the call that has dialed it, and then to others.
func (p *Pool) arrive(w *waiter, c *conn, now time.Time) {
	p.multiplexed = c.multiplexed
	p.proof.handshake = min(p.proof.handshake, c.handshake)
	if slices.Contains(p.waiting, w) {
		reserved := c.reserve()
		if !reserved {
			p.refuse(w, errNoStreams)
			p.end(c)
			return
		}
		p.hand(w, c, now)
	}

	if c.multiplexed || c.calls == 0 {
		p.offer(c, now)
	}
}

func (p *Pool) hand(w *waiter, c *conn, now time.Time) {
	remove(&p.waiting, w)
	p.lease(w.call, c, now)
	w.finish(nil)
}

// offer gives a connection to as many waiting calls as it can take. If it can take further ones, it is ready.
func (p *Pool) offer(c *conn, now time.Time) {
	if c.calls == 0 {
		c.idleSince = now
	}
	if !p.usable(c, now) {
		p.retire(c, now)
		return
	}

	for len(p.waiting) > 0 {
		reserved := c.reserve()
		if !reserved {
			break
		}
		p.hand(p.waiting[0], c, now)
	}

	hasRoom := c.multiplexed || c.calls == 0
	listed := c.multiplexed && slices.Contains(p.ready, c)
	if hasRoom && !listed {
		p.ready = append(p.ready, c)
	}
	if c.calls == 0 {
		p.schedule(c, now)
	}
}

// release takes back the connection of a call, and learns from its result.
func (p *Pool) release(call *Call, r result) {
	p.mu.Lock()
	defer p.unlock()

	c, now := call.conn, time.Now()
	c.calls--
	p.traffic.latest = now
	if call.stall != nil {
		call.stall.Stop()
	}
	p.learn(call, r, now)

	// A failed stream of HTTP/2 leaves its connection open.
	spent := r.outcome != http1.Reusable && !c.multiplexed
	switch {
	case spent, r.stale, c.broken, c.stated.exhausted(c.served):
		c.epoch = doubted
		p.retire(c, now)
	case c == p.proof.young && !c.retired:
		c.idleSince = now
		p.schedule(c, now)
	case p.dispensable(c, now.Sub(call.began)) && p.trims.allow(now):
		p.end(c)
	default:
		p.offer(c, now)
	}
	p.uncount(call)
}

// uncount frees the place of a call within the limit.
func (p *Pool) uncount(call *Call) {
	if call.counted {
		call.counted = false
		p.active--
	}
	p.startDial()
}
