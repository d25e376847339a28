package redisstore

import (
	"context"
	"math"
	"sync"
	"time"
)

// clock converts the deadline of a call to the time of Redis, so that the clocks of routers and
// servers need not agree. A reading is already old when it arrives, so Redis gives up a little
// earlier than the caller.
type clock struct {
	mu        sync.Mutex // guards the fields below
	recent    reading    // the one that is most ahead, of all servers, since rotatedAt
	older     reading    // the same in the period before
	rotatedAt time.Time
	forbidden bool
}

// clockPeriod has a check of each server. A clock that was set back counts after two periods.
const clockPeriod = 2 * checkInterval

type reading struct {
	server int64 // in ms since 1970
	local  time.Time
}

func (r reading) at(t time.Time) int64 {
	if r.local.IsZero() {
		return 0
	}
	return r.server + t.Sub(r.local).Milliseconds()
}

// record records the time in a response, which is 0 if the server forbids TIME.
func (c *clock) record(ms int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.forbidden = ms == 0
	if c.forbidden {
		return
	}
	now := time.Now()
	if now.Sub(c.rotatedAt) >= clockPeriod {
		c.older, c.recent = c.recent, reading{}
		c.rotatedAt = now
	}
	if ms > c.recent.at(now) {
		c.recent = reading{ms, now}
	}
}

// reset tries TIME again.
func (c *clock) reset() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.forbidden = false
}

// deadline returns the deadline for a script, or 0 if TIME is forbidden. Before the first reading, there is no limit.
func (c *clock) deadline(ctx context.Context) int64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	end, limited := ctx.Deadline()
	switch {
	case c.forbidden:
		return 0
	case !limited || c.rotatedAt.IsZero():
		return math.MaxInt64
	}
	return max(c.recent.at(end), c.older.at(end))
}
