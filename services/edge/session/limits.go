package session

import (
	"time"

	"github.com/skein-mesh/skein/pkg/conf"
)

// Limits are the limits of one session.
type Limits struct {
	Channels     int           // maximum number of joined channels
	Unanswered   int           // maximum number of messages that wait or have no reply; above it, the client is not read
	Waiting      int           // maximum size of the pushes that wait for handlers, and of the messages that wait for joins, in bytes; above it, the client is not read
	Rate         int           // maximum number of frames per second, including messages, with bursts of twice that number; faster clients are read more slowly. 0 means no limit
	RefusalDelay time.Duration // delay of the error after a token or a handler rejected a join; other messages of the client wait, too
	Grace        time.Duration // time between the expiry of a token and the end of its channels
}

// DefaultLimits returns the default limits. The limit of channels is the same as in
// Phoenix. Normal clients do not reach the other limits.
func DefaultLimits() Limits {
	return Limits{Channels: 100, Unanswered: 1000, Waiting: 256 << 10, Rate: 2000, Grace: 30 * time.Second}
}

// Validate returns an error for each invalid limit.
func (l Limits) Validate() error {
	var p conf.Problems
	const maxRate = int(time.Second)
	p.Check(l.Channels >= 1, "channels per socket: must be at least 1, got %d", l.Channels)
	p.Check(l.Unanswered >= 1, "unanswered pushes per socket: must be at least 1, got %d", l.Unanswered)
	p.Check(l.Waiting >= 1, "bytes of waiting pushes per socket: must be at least 1, got %d", l.Waiting)
	p.Check(l.Rate >= 0 && l.Rate <= maxRate, "messages per second and socket: must be 0 to %d, got %d", maxRate, l.Rate)
	p.Check(l.RefusalDelay >= 0, "delay of a refused join: must not be negative, got %s", l.RefusalDelay)
	p.Check(l.Grace >= 0, "grace of a token: must not be negative, got %s", l.Grace)
	return p.Err()
}
