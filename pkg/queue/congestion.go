package queue

import (
	"sync"
	"sync/atomic"
	"time"
)

// ProgressStep is the number of bytes after which a consumer should report its progress.
const ProgressStep = 32 << 10

const (
	delay     = 500 * time.Millisecond // the work that may wait in a congested queue
	period    = 100 * time.Millisecond // minimum time of one measurement
	stallTime = 2 * time.Second        // a consumer without progress is broken, not slow
	minWindow = 4 * ProgressStep
	minShares = 8       // the capacity is divided into at least this many shares
	maxTopics = 1 << 14 // further topics are not counted
)

// Congestion watches one queue. All methods may be called concurrently.
//
// The window is the number of bytes that the consumer handles in half a second, as [Congestion.Done] measures it. The
// capacity is two windows, and each topic has an equal share of it. A topic is quiet while it offers at most its share.
//
// The queue is congested if it has been longer than its window in at least two measurements and still is, or if it is
// three quarters full. It then admits only quiet topics, and of those up to one and a half windows of bytes per
// second. A consumer that has stopped altogether causes no rejections here.
type Congestion struct {
	Limit int // of the queue, in bytes

	backlog atomic.Int64

	mu       sync.Mutex // guards the fields below
	measured time.Time  // end of the last measurement
	done     int        // bytes since then
	window   int        // bytes that the consumer handles within delay
	late     int        // measurements that found more than window, since the consumer caught up
	rejected time.Time

	offered map[string]int // recent bytes by topic, rejected ones included
	spared  spared
	aged    time.Time // when offered was halved and spared was reset
}

// spared counts the bytes that quiet topics have added above the window. A large message can take such a topic beyond
// its share. Those have an allowance of their own, so that they leave room for the topics that stay within it.
type spared struct {
	withinShare, beyondShare int
}

// Add records bytes that entered the queue.
func (c *Congestion) Add(bytes int) { c.backlog.Add(int64(bytes)) }

// Done records bytes that the consumer has handled.
func (c *Congestion) Done(bytes int) {
	if bytes == 0 {
		return
	}

	c.mu.Lock()
	defer c.mu.Unlock()
	backlog := int(c.backlog.Add(-int64(bytes)))
	now := time.Now()
	c.done += bytes

	if elapsed := now.Sub(c.measured); elapsed >= period {
		handled := int(float64(c.done) * delay.Seconds() / elapsed.Seconds())
		c.window = (c.window + handled) / 2 // the average damps a single measurement
		c.measured, c.done = now, 0
		if backlog > max(c.window, minWindow) {
			c.late++
		} else if backlog < ProgressStep && c.late > 1 {
			// The rejections have left the consumer without work, so it can handle more than was measured.
			c.window = min(2*max(c.window, minWindow), c.Limit)
		}
		c.age(now)
	}

	if backlog < ProgressStep && now.Sub(c.rejected) > time.Second {
		c.late = 0
	}
}

// Admits reports whether a new message should be accepted. A burst and a pause of the consumer
// cause at most one late measurement, so they may use most of the queue.
func (c *Congestion) Admits(topic string, bytes int) bool {
	backlog := int(c.backlog.Load())
	if backlog < min(minWindow, c.Limit/2) {
		return true
	}

	c.mu.Lock()
	defer c.mu.Unlock()
	now := time.Now()
	c.age(now)
	wasQuiet := c.quiet(topic)
	c.offer(topic, bytes)

	window := max(c.window, minWindow)
	staysLate := c.late > 1 && backlog > window
	nearlyFull := backlog > max(c.Limit/4*3, minWindow)
	congested := staysLate || nearlyFull
	stalled := now.Sub(c.measured) > stallTime
	if !congested || stalled {
		return true
	}

	used, allowance := &c.spared.withinShare, window
	if !c.quiet(topic) { // with this message, the topic is beyond its share
		used, allowance = &c.spared.beyondShare, window/2
	}

	if !wasQuiet || *used > allowance { // many topics with one message each are load, too
		c.rejected = now
		return false
	}
	*used += bytes
	return true
}

// Quiet reports whether a topic has lately offered less than its share of the capacity.
func (c *Congestion) Quiet(topic string) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.offered) > 0 && c.quiet(topic)
}

func (c *Congestion) quiet(topic string) bool {
	capacity := min(2*max(c.window, minWindow), c.Limit)
	return c.offered[topic] <= capacity/max(len(c.offered), minShares)
}

func (c *Congestion) offer(topic string, bytes int) {
	if c.offered == nil {
		c.offered = map[string]int{}
	}
	if len(c.offered) < maxTopics || c.offered[topic] > 0 {
		c.offered[topic] += bytes
	}
}

// age halves the offered bytes for every second that has passed.
func (c *Congestion) age(now time.Time) {
	seconds := int64(now.Sub(c.aged) / time.Second)
	if seconds <= 0 {
		return
	}

	earlier := c.offered
	c.offered, c.spared, c.aged = nil, spared{}, now
	for topic, bytes := range earlier {
		bytes >>= seconds
		if bytes > 0 {
			c.offer(topic, bytes)
		}
	}
}
