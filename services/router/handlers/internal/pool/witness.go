package pool

import (
	"slices"
	"strings"
	"time"

	"github.com/skein-mesh/skein/internal/wait"
	"github.com/skein-mesh/skein/services/router/handlers/internal/http1"
)

const (
	// proofTime is how long a witness must stay open to prove idleTime.
	proofTime = idleTime + margin
	// unusedInterval is the time between two unused witnesses.
	unusedInterval = time.Minute
	// Bounds of the time without witnesses after a call was lost on a reused connection.
	minPenalty = 5 * time.Second
	maxPenalty = 10 * time.Minute
)

// proof is what the backend has shown. It comes from witnesses: connections that are left idle, to see whether the
// backend keeps them. There is at most one of each kind:
//   - The young one is a new connection after its first call. If it stays for proofTime, calls share the connections
//     of HTTP/1.1. Until then each gets its own, because uWSGI closes them after each response, without notice. Each
//     renewal repeats the test. HTTP/2 needs none.
//   - The elder is a retired connection. It stays for up to maxAge, and shows how long others can be warm.
//   - The unused one never gets a call. If it stays for proofTime while calls are answered, connections of HTTP/1.1
//     are opened ahead of time. Servers have a separate timeout for the first request, and some give it a worker.
//
// After a call was lost on a reused connection, no witness begins or counts until barredUntil.
type proof struct {
	young, elder, unused *conn // may be nil
	nextYoung            time.Time
	nextUnused           time.Time

	shares   bool
	parallel bool          // the backend has answered calls beside an idle connection, so that did not occupy it
	kept     time.Duration // for which an elder has stayed open
	ahead    bool
	places   int // the most connections with a response that were open together

	youngPassed  bool          // a call has begun and was answered while the young witness was idle
	unusedPassed bool          // the same for the unused one
	unusedTried  bool          // a call has begun meanwhile
	elderClosed  time.Duration // after which the backend has last closed an elder

	barredUntil time.Time
	losses      int // that have caused a penalty, in a row
}

func (f *proof) witnesses() []*conn {
	return slices.DeleteFunc([]*conn{f.young, f.elder, f.unused}, func(c *conn) bool { return c == nil })
}

func (f *proof) has(c *conn) bool { return c == f.young || c == f.elder || c == f.unused }

// dismiss ends the role of a witness.
func (f *proof) dismiss(c *conn) {
	switch c {
	case f.young:
		f.young = nil
	case f.elder:
		f.elder = nil
	case f.unused:
		f.unused = nil
	}
}

func (f *proof) barred(now time.Time) bool { return now.Before(f.barredUntil) }

// enlist makes a new connection the young witness, if one is needed.
func (f *proof) enlist(c *conn, now time.Time) (enlisted bool) {
	needed := !f.shares || !now.Before(f.nextYoung)
	if !needed || f.young != nil || f.barred(now) {
		return false
	}

	f.young, f.youngPassed = c, false
	f.nextYoung = now.Add(earliestRenewal)
	return true
}

// observe leaves the young witness idle after its call. Another connection must take the place that it was to fill.
func (p *Pool) observe(c *conn, now time.Time) {
	c.idleSince = now
	p.schedule(c, now)

	predecessor := c.replaces
	c.replaces = nil
	switch {
	case predecessor == nil:
	case p.proof.ahead:
		p.renew(predecessor)
	default:
		predecessor.renewing = false
	}
}

// suitsAsElder reports whether a retired connection can show something that a call could use.
func (p *Pool) suitsAsElder(c *conn, now time.Time) bool {
	f := &p.proof
	if p.closed || f.elder != nil || f.barred(now) || c.epoch != p.epoch || p.warmLimit() == 0 {
		return false
	}

	shared := c.multiplexed || f.shares && c.served > 0
	return shared && !c.stated.isShort() && (c.vouches() || f.parallel)
}

// openUnused opens the unused witness, if it is due.
func (p *Pool) openUnused(now time.Time) {
	f := &p.proof
	if now.Before(f.nextUnused) || f.unused != nil {
		return
	}
	f.nextUnused = now.Add(unusedInterval)

	p.dialAhead(func(c *conn, now time.Time) {
		if c.multiplexed || !f.shares || f.unused != nil {
			p.end(c)
			return
		}
		f.unused, f.unusedPassed, f.unusedTried = c, false, false
		c.idleSince = now
		p.schedule(c, now)
	})
}

// conclude records that a witness has stayed open until now.
func (p *Pool) conclude(c *conn, now time.Time) {
	f := &p.proof
	switch c {
	case f.young:
		f.young = nil
		f.shares = !f.barred(now)
		f.parallel = f.parallel || f.youngPassed
		if p.usable(c, true, now) {
			p.ready = slices.Insert(p.ready, 0, c)
		} else {
			p.retire(c, now)
		}

	case f.elder:
		f.kept = max(f.kept, now.Sub(c.idleSince))
		p.end(c)
		p.sweep(now)

	case f.unused:
		if f.unusedTried {
			f.ahead = f.unusedPassed
		} else {
			f.nextUnused = now // the calls have stopped, so it has shown nothing
		}
		p.end(c)
	}
}

// closedByPeer records that the other side has ended a connection after it had been idle for some time.
func (p *Pool) closedByPeer(c *conn, idle time.Duration, now time.Time) {
	f := &p.proof
	switch {
	case c.awaitsFirstRequest():
		f.ahead = false

	case c == f.young:
		f.young = nil
		f.shares = idle >= proofTime && !f.barred(now)
		p.forget(now)
		p.sweep(now)

	case c == f.elder:
		// After a restart, the time may be another one. Only a timeout closes two elders equally late.
		shorter, longer := min(idle, f.elderClosed), max(idle, f.elderClosed)
		f.elderClosed = idle
		if shorter < reliable(longer) {
			p.forget(now)
			return
		}
		f.kept = reliable(shorter)
		p.end(c)
		p.sweep(now)

	default:
		p.forget(now)
	}
}

// learn records what a call has shown.
func (p *Pool) learn(call *Call, r result, now time.Time) {
	c, f := call.conn, &p.proof
	if r.header == nil {
		c.epoch = doubted // TCP sends no probes while a request is unacknowledged

		// A young witness that was opened ahead of time has relied on the proof, like any reused connection.
		tests := !call.reused && (call.alone || c == f.young)
		switch {
		case r.stale && !tests:
			p.forget(now)
		case r.failed && !tests:
			p.fail(call.reused && r.outcome != http1.Unsent, now)
		}
		return
	}

	c.stated.read(r.header)
	if took := now.Sub(call.began); c.roundTrip == 0 || took < c.roundTrip {
		c.roundTrip = took
	}

	if !c.answered {
		c.answered = true
		p.answered++
	}
	f.places = max(f.places, p.answered)

	passed := func(witness *conn) bool {
		return witness != nil && witness != c && witness.calls == 0 && !call.began.Before(witness.idleSince)
	}
	f.youngPassed = f.youngPassed || passed(f.young)
	f.unusedPassed = f.unusedPassed || passed(f.unused)

	if c.served == 1 && !c.multiplexed && mayOccupyWorker(call, r) {
		f.ahead = false
		f.nextUnused = now.Add(unusedInterval)
		if f.unused != nil {
			p.end(f.unused)
		}
	}
}

// mayOccupyWorker reports whether the first response of a connection comes from a server that gives a worker to each
// new connection. Even the unused witness could then block the only one. Such servers end the connection with its
// response, except for Gunicorn with threads.
func mayOccupyWorker(call *Call, r result) bool {
	return r.closes && !call.alone || strings.HasPrefix(r.header.Get("Server"), "gunicorn")
}

// forget drops the places, and what the elders and the unused witness have shown, because the backend may have
// restarted with other limits.
func (p *Pool) forget(now time.Time) {
	f := &p.proof
	f.places = 0
	if f.ahead {
		f.ahead = false
		f.nextUnused = now
	}
	if f.elder == nil && f.kept == 0 {
		return
	}

	f.kept = 0
	if f.elder != nil {
		p.end(f.elder)
	}

	// A warm connection may be about to end for the same reason, so it must not become the next elder.
	for _, c := range slices.Concat(p.ready, p.fresh) {
		if c.calls == 0 && c.idle(now) >= idleTime {
			p.end(c)
		}
	}
}

// fail ends the proof after a call without a response, because another server may have the address now. A server that
// loses calls although it passes the tests gets growing penalties.
func (p *Pool) fail(lost bool, now time.Time) {
	f := &p.proof
	f.shares, f.parallel = false, false

	if lost && !f.barred(now) {
		if now.Sub(f.barredUntil) > maxPenalty {
			f.losses = 0
		}
		penalty := wait.Backoff{First: minPenalty, Max: maxPenalty, Factor: 4, Failures: f.losses}
		f.barredUntil = now.Add(penalty.Next())
		f.losses++
	}

	p.forget(now)
	p.sweep(now)
}
