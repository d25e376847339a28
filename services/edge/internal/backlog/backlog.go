// Package backlog decides whether a client reads too slowly. A client with a slow
// connection keeps reading, so its queue may grow for several seconds. A client that
// has stopped reading is closed, because its queue only uses memory.
package backlog

import "time"

// Rules for queues above their limit.
const (
	// Burst is the maximum size of a queue while the client keeps reading, as a
	// multiple of the limit.
	Burst = 8
	// Period is the time between two checks of the client's progress.
	Period = 5 * time.Second
	// Overhead is the memory that a queue needs for each message in addition to its
	// data, in bytes. It counts towards the limit, so that many small messages cannot
	// exceed it.
	Overhead = 32
	// A client must read at least 1/progress of the limit in each period.
	progress = 8
	// Above 1/slowShare of the limit, a client counts as slow.
	slowShare = 8
)

// Limits are the limits of a queue.
type Limits struct {
	Bytes  int          // size that is always allowed
	Now    func() int64 // returns the time in nanoseconds, above 0
	Scarce func() bool  // returns true if memory is short; then no queue may exceed Bytes. nil never reports it
}

// Most returns the size that the queue of a client that keeps reading may reach at the moment.
func (l Limits) Most() int {
	if l.Scarce != nil && l.Scarce() {
		return l.Bytes
	}
	return Burst * l.Bytes
}

// Reader tracks how fast one client reads. The zero value is ready. It is not safe for
// concurrent use.
type Reader struct {
	since int64 // start of the period; 0 while the queue is below its limit
	read  int   // bytes that the client read in the period
}

// fits reports whether the queue of the client may contain the given number of bytes. A client that keeps
// reading gets the additional room. It reads the clock only above the limit.
func (r *Reader) fits(waiting, room int, l Limits) bool {
	if waiting <= l.Bytes {
		r.since = 0
		return true
	}

	stuck := r.Stuck(waiting, l)
	if stuck || waiting > Burst*l.Bytes+room {
		return false
	}
	return l.Scarce == nil || !l.Scarce()
}

// Stuck reports whether the queue is above the limit and the client did not read enough
// of it within a period.
func (r *Reader) Stuck(waiting int, l Limits) bool {
	if waiting <= l.Bytes {
		return false
	}

	now := l.Now()
	switch {
	case r.since == 0:
		r.since, r.read = now, 0
	case now-r.since < int64(Period):
	case r.read < l.Bytes/progress:
		return true
	default:
		r.since, r.read = now, 0
	}
	return false
}

// Read records that the client read n bytes.
func (r *Reader) Read(n int) { r.read += n }
