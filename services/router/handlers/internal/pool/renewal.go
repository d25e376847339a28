package pool

import (
	"context"
	"math/rand/v2"
	"slices"
	"time"
)

const (
	// renewTime is how long busy connections get new calls. Their successors use the current addresses and
	// certificates, and reach new instances behind a load balancer.
	renewTime = 10 * time.Second
	// A call opens the successor so early that the next call can still take it. The spread keeps the handshakes of
	// many connections apart.
	earliestRenewal = renewTime - idleTime - renewalSpread
	renewalSpread   = time.Second
	// busyTime is how long calls must follow each other until renewTime applies. A warm connection may be older than
	// that when they begin, and opening its successor can need the unused witness first.
	busyTime = 5 * time.Second
	// maxAge is how long calm connections get new calls.
	maxAge = 55 * time.Second
	// lastRequests is how many requests before the stated limit a call opens the successor.
	lastRequests = 4
)

// doubted is the epoch of a single connection that is in doubt.
const doubted = -1

// traffic measures for how long calls have followed each other without a pause of idleTime.
type traffic struct {
	since  time.Time
	latest time.Time // at which a call has begun or ended
}

func (t *traffic) begin(now time.Time) {
	if now.Sub(t.latest) >= idleTime {
		t.since = now
	}
	t.latest = now
}

// busy returns that time, or 0 during a pause.
func (t *traffic) busy(now time.Time) time.Duration {
	if now.Sub(t.latest) >= idleTime {
		return 0
	}
	return t.latest.Sub(t.since)
}

func renewalOf(born time.Time) time.Time {
	return born.Add(earliestRenewal + rand.N(renewalSpread)) //nolint:gosec // jitter
}

// tooOld reports whether calls must leave a connection, even if they then wait for another one.
func (p *Pool) tooOld(c *conn, now time.Time) bool {
	age := now.Sub(c.born)
	switch {
	case c.epoch != p.epoch:
		return c.warm || age >= renewTime
	case age < renewTime:
		return false
	}
	return age >= maxAge || p.traffic.busy(now) >= busyTime
}

// doubt treats the open connections as if nothing could be warm: they end after idleTime, or at the age of renewTime.
func (p *Pool) doubt(now time.Time) {
	p.epoch++
	if p.proof.elder != nil {
		p.conclude(p.proof.elder, now)
		return
	}
	p.sweep(now)
}

// renewFor takes the steps of renewal for a connection that has got a call. Only calls cause dials, so a router
// without calls opens no connections.
func (p *Pool) renewFor(c *conn, now time.Time) {
	f := &p.proof
	f.unusedTried = f.unused != nil

	if c.replaces != nil && c != f.young {
		if !c.replaces.retired {
			p.retire(c.replaces, now)
		}
		c.replaces = nil
	}
	if c.served == 1 && !c.multiplexed {
		return // the server has not yet shown what it is
	}

	// A connection of HTTP/1.1 cannot wait long for its first request, so a calm router would open it in vain.
	busy := p.traffic.busy(now)
	mayOpen := c.multiplexed || f.ahead && busy > 0
	due := !now.Before(c.renewAt) || c.stated.exhausted(c.served+lastRequests)
	if mayOpen && due && !c.renewing {
		p.renew(c)
	}

	if !c.multiplexed && busy >= idleTime {
		p.openUnused(now)
	}
}

// needsSpare reports whether a connection of HTTP/2 should be renewed at once after its calls. It then becomes the
// first elder, and its successor can stay warm during the first pause.
func (p *Pool) needsSpare(c *conn, now time.Time) bool {
	f := &p.proof
	unproved := f.elder == nil && f.kept == 0 && !f.barred(now)
	return c.multiplexed && unproved && c.served > 0 && !c.renewing && c.epoch == p.epoch && !p.hasSuccessor()
}

// hasSuccessor reports whether a connection that was opened ahead of time awaits a call, or is being opened.
func (p *Pool) hasSuccessor() bool {
	return len(p.fresh) > 0 || slices.ContainsFunc(p.dialing, func(w *waiter) bool { return w.call == nil })
}

// renew opens the successor of a connection.
func (p *Pool) renew(old *conn) {
	old.renewing = true
	p.dialAhead(func(c *conn, now time.Time) {
		p.multiplexed = c.multiplexed
		if !c.multiplexed && !p.proof.ahead {
			p.end(c) // the backend has changed
			return
		}

		// A proxy accepts a connection before it has reached the backend.
		c.ripeAt = c.born.Add(min(old.roundTrip, idleTime/2))
		c.replaces = old
		p.offer(c, &p.fresh, now)
	})
}

// dialAhead opens a connection for which no call waits. If that fails, the open ones come into doubt. A call then
// dials within renewTime, and reports the error.
func (p *Pool) dialAhead(opened func(*conn, time.Time)) {
	if p.scarce {
		return
	}

	w := &waiter{ctx: context.Background()} //nolint:forbidigo // Close ends it
	p.goDial(w, func(c *conn, err error, now time.Time) {
		switch {
		case err != nil:
			p.doubt(now)
		case p.closed:
			p.end(c)
		default:
			opened(c, now)
		}
	})
}
