package uplink

import (
	"container/list"
	"sync"
	"time"
)

const (
	// maxRequests is the number of requests for histories that an edge has in progress.
	maxRequests = 64
	// spareRequests is the number of requests of clients that may wait beyond one for each channel. Those of channels
	// that have ended stay in the queue.
	spareRequests = 1 << 14
	// clientPatience is how long the call of a client may wait for a place. Clients give up a join after 10 s and repeat
	// it, so a longer queue would serve only joins that nobody waits for.
	clientPatience = 6 * time.Second
)

// requestQueue has the calls whose next request waits for its turn. After the loss of a router, that can be one for
// each topic, and after the loss of an edge, one for each channel. The two kinds take turns, so that neither crowd
// delays the other kind. All methods may be called concurrently.
//
// For a repair, a wait behind requests that succeed is only the size of the work, so it has no timeout. The queue has
// a clock of its own instead, which only counts the time that it loses to requests that fail.
type requestQueue struct {
	mu       sync.Mutex // guards the fields below
	repairs  list.List  // of *historyCall
	clients  list.List
	repaired bool // the last turn went to a repair
	running  int
	lost     time.Duration
}

// clock returns the time that the queue has lost so far.
func (q *requestQueue) clock() time.Duration {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.lost
}

// add reports whether there was room for a call. There always is for a repair, because the hub has at most one for
// each topic.
func (q *requestQueue) add(c *historyCall, channels int) bool {
	q.mu.Lock()
	defer q.mu.Unlock()

	switch {
	case c.repairs:
		q.repairs.PushBack(c)
	case q.clients.Len() < channels+spareRequests:
		q.clients.PushBack(c)
	default:
		return false
	}
	return true
}

// take returns the next call if it may begin its request now, and otherwise nil. A call of finished must follow.
func (q *requestQueue) take() *historyCall {
	q.mu.Lock()
	defer q.mu.Unlock()

	if q.running == maxRequests || q.repairs.Len()+q.clients.Len() == 0 {
		return nil
	}

	q.repaired = q.clients.Len() == 0 || (q.repairs.Len() > 0 && !q.repaired)
	from := &q.clients
	if q.repaired {
		from = &q.repairs
	}

	q.running++
	c, _ := from.Remove(from.Front()).(*historyCall)
	return c
}

// takeOverdue removes the calls of clients that still have no place after their deadline.
func (q *requestQueue) takeOverdue() (overdue []*historyCall) {
	q.mu.Lock()
	defer q.mu.Unlock()

	for q.running == maxRequests && q.clients.Len() > 0 {
		c, _ := q.clients.Front().Value.(*historyCall)
		if time.Now().Before(c.deadline) {
			break
		}
		q.clients.Remove(q.clients.Front())
		overdue = append(overdue, c)
	}
	return overdue
}

// finished frees the place of a request. wasted is the time for which a failed one has held it.
func (q *requestQueue) finished(wasted time.Duration) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.running--
	q.lost += wasted / maxRequests
}
