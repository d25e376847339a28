package pool

import (
	"context"
	"slices"
	"time"
)

// lease is a connection for one call, or the reason why the call gets none.
type lease struct {
	conn  *conn
	first bool // the connection has had no earlier call
	last  bool // it ends with this call
	err   error
}

// acquire returns a connection that was open and silent a moment ago.
func (p *Pool) acquire(ctx context.Context) lease {
	for ctx.Err() == nil {
		l, pending := p.takeOrEnqueue()
		if pending != nil {
			l = p.await(ctx, pending)
		}
		if l.err != nil {
			return l
		}

		err := l.conn.client.check()
		if err == nil && ctx.Err() == nil {
			return l
		}
		p.giveBack(l.conn, err)
		if err != nil && l.first { // a server that closes each connection at once must not cause endless dials
			return lease{err: err}
		}
	}
	return lease{err: context.Cause(ctx)}
}

// takeOrEnqueue leases the connection that was used last, so that those which the load does not need expire.
//
// Without one, the call takes whichever is first: a new connection, or that of a call that ends. So a dial that hangs,
// or that waits for a file descriptor, delays no call while other connections work.
func (p *Pool) takeOrEnqueue() (_ lease, pending chan lease) {
	p.mu.Lock()
	defer p.unlock()

	now := time.Now()
	for i, c := range slices.Backward(p.ready) { // removing c moves only the connections after it
		if p.expired(c, now) {
			p.retire(c)
			continue
		}

		l, taken := p.take(c, now)
		switch {
		case taken && c.streams == nil:
			p.ready = slices.Delete(p.ready, i, i+1)
			return l, nil
		case taken:
			return l, nil
		case c.streams != nil && c.calls == 0: // the backend has sent GOAWAY
			p.retire(c)
		}
	}

	pending = make(chan lease, 1)
	p.waiting = append(p.waiting, pending)
	p.dialForWaiting()
	return lease{}, pending
}

func (p *Pool) await(ctx context.Context, pending chan lease) lease {
	select {
	case l := <-pending:
		return l
	case <-ctx.Done():
	}

	p.mu.Lock()
	withdrawn := remove(&p.waiting, pending)
	p.unlock()
	if withdrawn {
		return lease{err: context.Cause(ctx)}
	}
	return <-pending // the lease has crossed the cancellation, and must be given back
}

// take leases a connection if it can have a further call.
func (p *Pool) take(c *conn, now time.Time) (_ lease, taken bool) {
	l := lease{conn: c, first: c.served == 0}
	if c.streams == nil {
		mayHaveCall := c.calls == 0 && (l.first || p.shares)
		if !mayHaveCall {
			return lease{}, false
		}
		l.last = p.keepsNoMore(now)
	} else {
		if err := c.streams.Reserve(); err != nil { // it is full, or the backend has sent GOAWAY
			return lease{}, false
		}
		if c.old(now) && !c.renewing {
			c.renewing = true
			p.dial(c)
		}
	}

	c.calls++
	c.served++
	return l, true
}

// offer gives a connection to as many waiting calls as it can take, and keeps it ready if it can take later ones.
func (p *Pool) offer(c *conn, now time.Time) {
	// An old connection stays if no call waits, because a call after a long pause may still use it; see [conn.old].
	needed := len(p.waiting) > 0
	if c.retired || p.open.Err() != nil || needed && p.expired(c, now) {
		p.retire(c)
		return
	}

	for len(p.waiting) > 0 {
		l, taken := p.take(c, now)
		if !taken {
			break
		}
		p.grant(l)
	}

	idle := c.streams == nil && c.calls == 0
	unlisted := c.streams != nil && !slices.Contains(p.ready, c)
	if idle || unlisted {
		p.ready = append(p.ready, c)
		p.sweepLater()
	}
}

// grant ends the wait of the oldest call.
func (p *Pool) grant(l lease) {
	p.waiting[0] <- l
	p.waiting = slices.Delete(p.waiting, 0, 1)
}

// release takes back the connection of a call. abandoned says that the caller has ended it.
func (p *Pool) release(l lease, r result, abandoned bool) {
	p.mu.Lock()
	defer p.unlock()

	c, now := l.conn, time.Now()
	c.calls--
	c.idleSince = now
	p.record(l, r, abandoned, now)

	// A failed stream of HTTP/2 leaves its connection open.
	spent := c.streams == nil && (!r.reusable || p.keepsNoMore(now))
	if spent {
		p.retire(c)
		return
	}
	p.offer(c, now)
}

// giveBack takes back a connection whose call has sent nothing. closed is the result of its check.
func (p *Pool) giveBack(c *conn, closed error) {
	if c.streams != nil {
		c.streams.Release()
	}

	p.mu.Lock()
	defer p.unlock()

	c.calls--
	c.served--
	switch {
	case closed != nil:
		p.closedByServer(c)
	case c.streams == nil && c.served == 0: // see [Pool.arrive]
		p.retire(c)
	default:
		p.offer(c, time.Now())
	}
}
