package handover

import (
	"sync/atomic"
	"time"
)

const (
	// keptBytes is the memory that the sessions of a router share for responses that they have sent.
	keptBytes = 32 << 20
	// keptTime is how long a response stays in that memory. A backend that keeps up has read it by then.
	keptTime = 5 * time.Second
	// bufferedBytes is the part of that memory in which responses do not expire. A backend can pause for any time, and
	// the router notices that only when the buffers between them are full. These usually hold up to 4 MiB.
	bufferedBytes = 8 << 20
	// movingQueues is the further memory that the sessions share while they move to another router, in multiples of
	// [Config.QueueBytes]. A subscription can hold twice that many bytes, and a message grows as it becomes a response.
	movingQueues = 4
)

// memory limits the backlogs of a router together. A backlog has the responses that one subscription may have to
// send again. The queues of all subscriptions share their messages, but each backlog has its own copy. So a limit for
// each would let a move multiply the memory of slow subscribers.
type memory struct {
	limit    int
	used     atomic.Int64 // bytes
	backlogs atomic.Int64
}

func newMemory(queueBytes int) *memory { return &memory{limit: keptBytes + movingQueues*queueBytes} }

// share divides a number of bytes among the backlogs.
func (m *memory) share(bytes int) int { return bytes / int(max(m.backlogs.Load(), 1)) }

// mayDropOlder reports whether a backlog that keeps this many bytes can do without older responses.
func (m *memory) mayDropOlder(bytes int) bool {
	return m.used.Load() > bufferedBytes && bytes >= m.share(bufferedBytes)
}

// exceeded reports whether a backlog of this size must not grow. It can always have its share, so that
// slow subscribers do not keep the others from moving.
func (m *memory) exceeded(bytes int) bool {
	return m.used.Load() > int64(m.limit) && bytes > aheadBytes+m.share(m.limit)
}
