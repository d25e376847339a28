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
//
// One clock serves all servers, and follows the one that is furthest ahead, which would otherwise reject calls that are
// on time. It keeps readings for two periods, so that it also follows a clock that was set back.
type clock struct {
	mu        sync.Mutex // guards the fields below
	recent    reading    // the reading that is furthest ahead in the current period
	older     reading    // the same for the previous period
	rotatedAt time.Time  // when the current period began; zero before the first reading
	forbidden bool       // the latest response had no time, so scripts do not call TIME
}

// clockPeriod is long enough to include a health check, and so a reading, of each server.
const clockPeriod = 2 * checkInterval

// reading pairs the time in a response with the local time of its arrival.
type reading struct {
	server int64 // in ms since 1970
	local  time.Time
}

// at returns the server's time at the local time t, or 0 if the reading is empty.
func (r reading) at(t time.Time) int64 {
	if r.local.IsZero() {
		return 0
	}
	return r.server + t.Sub(r.local).Milliseconds()
}

// record notes the time in a response, which is 0 if the server forbids TIME.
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

// reset lets scripts try TIME again, which a new connection may allow.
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
