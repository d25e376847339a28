package simulate

import (
	"container/heap"
	"iter"
	"time"
)

// client is a user with at most one connection.
type client struct {
	edge     *edge     // nil while it is not connected
	via      *balancer // load balancer of the connection
	epoch    int       // epoch of via at the time of the connection
	seq      uint64    // unique number of the connection
	attempts int       // consecutive failed attempts
	closes   int       // connections that the server closed
	hidden   bool
	left     bool // does not reconnect any more
}

// backoff returns how long phoenix.js waits after a number of failed attempts. It adds no
// jitter.
func backoff(failures int) time.Duration {
	table := [...]int{10, 50, 100, 150, 200, 250, 500, 1000, 2000, 5000} // milliseconds
	return time.Duration(table[min(failures, len(table)-1)]) * time.Millisecond
}

// line lists the connections of an edge in the order in which they were opened. Closed
// connections are removed when they reach the front.
type line struct {
	entries []entry
	front   int
}

// entry is a connection.
type entry struct {
	client *client
	seq    uint64
}

func (l *line) push(c *client) { l.entries = append(l.entries, entry{c, c.seq}) }

// head returns the oldest open connection of e.
func (l *line) head(e *edge) (entry, bool) {
	for l.front < len(l.entries) {
		if first := l.entries[l.front]; first.client.edge == e && first.client.seq == first.seq {
			return first, true
		}
		l.front++
	}

	l.entries, l.front = l.entries[:0], 0
	return entry{}, false
}

// appointment is the time at which a client connects or is disconnected.
type appointment struct {
	at     time.Duration
	order  uint64 // order for equal times, so that runs are reproducible
	client *client
}

// agenda is a heap of appointments, the earliest first.
type agenda []appointment //nolint:recvcheck // container/heap needs both receivers

// Len implements [heap.Interface].
func (a agenda) Len() int { return len(a) }

// Less implements [heap.Interface].
func (a agenda) Less(i, j int) bool {
	if a[i].at != a[j].at {
		return a[i].at < a[j].at
	}
	return a[i].order < a[j].order
}

// Swap implements [heap.Interface].
func (a agenda) Swap(i, j int) { a[i], a[j] = a[j], a[i] }

// Push implements [heap.Interface].
func (a *agenda) Push(x any) {
	if r, ok := x.(appointment); ok {
		*a = append(*a, r)
	}
}

// Pop implements [heap.Interface].
func (a *agenda) Pop() any {
	last := len(*a) - 1
	r := (*a)[last]
	*a = (*a)[:last]
	return r
}

func (a *agenda) add(r appointment) { heap.Push(a, r) }

// due removes and yields the appointments until now.
func (a *agenda) due(now time.Duration) iter.Seq[appointment] {
	return func(yield func(appointment) bool) {
		for len(*a) > 0 && (*a)[0].at <= now {
			next := (*a)[0]
			heap.Pop(a)
			if !yield(next) {
				return
			}
		}
	}
}
