package pool

import (
	"slices"
	"strconv"
	"strings"
	"time"
)

const (
	// idleTime is the pause that all common servers allow: Gunicorn keeps a connection for 2 s, and Node for 5 s.
	idleTime = 1500 * time.Millisecond
	// busyMargin is the end of a stated time, in which no call is sent. After synchronous work, Node runs its idle timer
	// before it reads a request that has arrived in time.
	busyMargin = 3500 * time.Millisecond
	// maxIdleTime is less than the 60 s of many load balancers.
	maxIdleTime = 55 * time.Second
	// renewTime is the age at which a connection is replaced, so that calls reach new addresses and instances.
	renewTime = 10 * time.Second

	// settleTime is how long a server must keep a connection before calls share any, unless it states a time. uWSGI
	// closes each one after its response, without saying so.
	settleTime = 500 * time.Millisecond
	// aloneTime is how long each call gets a new connection after such a close has cost a request.
	aloneTime = 10 * time.Minute

	sweepInterval = 250 * time.Millisecond
)

// expired reports whether a connection may get no further calls. One of HTTP/2 stays until its successor is open.
func (p *Pool) expired(c *conn, now time.Time) bool {
	return c.pause(now) >= p.idleLimit(c) || c.streams == nil && c.old(now)
}

// idleLimit returns the pause from which a connection is not reused.
func (p *Pool) idleLimit(c *conn) time.Duration {
	limit := idleTime
	switch {
	case c.streams != nil: // GOAWAY names the requests that were processed
		limit = maxIdleTime
	case c.stated > 0:
		usual := min(idleTime, c.stated/4*3)
		limit = min(max(c.stated-busyMargin, usual), maxIdleTime)
	}

	if c.epoch != p.epoch {
		return min(limit, idleTime)
	}
	return limit
}

func (c *conn) pause(now time.Time) time.Duration {
	if c.calls > 0 {
		return 0
	}
	return now.Sub(c.idleSince)
}

// old reports whether a connection is due to be replaced. Calls after a long pause can use it for longer, because they
// would otherwise hardly ever find one.
func (c *conn) old(now time.Time) bool {
	age := now.Sub(c.opened)
	if c.pause(now) >= idleTime {
		return age >= renewTime+maxIdleTime
	}
	return age >= renewTime
}

// record applies what the result of a call says about the server.
func (p *Pool) record(l lease, r result, abandoned bool, now time.Time) {
	c := l.conn
	if r.err == nil {
		c.stated = r.stated
		if c.stated > 0 {
			p.share(now)
		}

		// When Gunicorn stops, it ends the connection of its last response, and leaves the others open but unserved.
		endedByServer := c.streams == nil && !r.reusable && !l.last
		if endedByServer && p.shares {
			p.retireReady()
		}
		return
	}

	p.epoch++ // the other connections may lead to the same vanished machine

	lost := !r.unsent && !abandoned
	if !lost || c.streams != nil {
		return
	}

	// A server that stops can leave its other connections open without serving them.
	p.shares = false
	p.retireReady()
	if c.served == 2 && c.stated == 0 { // the first reuse has failed, so the server may close after each response
		p.aloneUntil = now.Add(aloneTime)
	}
}

// share lets calls reuse the connections of HTTP/1.1, unless that has lately cost a request.
func (p *Pool) share(now time.Time) { p.shares = !now.Before(p.aloneUntil) }

// keepsNoMore reports whether a connection of HTTP/1.1 must end with its call. Until calls share connections, the
// pool needs only one idle connection, on which [Pool.sweep] sees whether the server keeps it open.
func (p *Pool) keepsNoMore(now time.Time) bool {
	return !p.shares && (len(p.ready) > 0 || now.Before(p.aloneUntil))
}

// closedByServer retires a connection that has failed its check.
func (p *Pool) closedByServer(c *conn) {
	if c.streams == nil && c.served == 1 { // the server has closed it after its first response
		p.shares = false
	}
	p.retire(c)
}

func (p *Pool) sweepLater() {
	if p.sweeper == nil && len(p.ready) > 0 {
		p.sweeper = time.AfterFunc(sweepInterval, p.sweep)
	}
}

// sweep closes the connections whose pause is over, because each can occupy a worker of the server. It also notices
// whether the server keeps them.
func (p *Pool) sweep() {
	p.mu.Lock()
	defer p.unlock()

	now := time.Now()
	for _, c := range slices.Backward(p.ready) { // removing c moves only the connections after it
		if c.calls > 0 {
			continue
		}

		err := c.client.check()
		switch {
		case err != nil:
			p.closedByServer(c)
		case c.pause(now) >= p.idleLimit(c):
			p.retire(c)
		case c.streams == nil && c.pause(now) >= settleTime:
			p.share(now)
		}
	}

	p.sweeper = nil
	p.sweepLater()
}

// statedTime returns the shortest of an earlier time and those in a header Keep-Alive. 0 means none.
func statedTime(earlier time.Duration, header string) time.Duration {
	shortest := earlier
	for parameter := range strings.SplitSeq(header, ",") {
		name, value, _ := strings.Cut(parameter, "=")
		if !strings.EqualFold(strings.TrimSpace(name), "timeout") {
			continue
		}

		seconds, err := strconv.ParseInt(strings.Trim(value, " \t\""), 10, 32)
		stated := time.Duration(seconds) * time.Second
		if err == nil && stated > 0 && (shortest == 0 || stated < shortest) {
			shortest = stated
		}
	}
	return shortest
}
