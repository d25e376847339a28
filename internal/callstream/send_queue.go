package callstream

import (
	"context"
	"time"

	"github.com/skein-mesh/skein/pkg/queue"
)

// Sizes in bytes.
const (
	// overhead is the approximate size of a call or a result without its content.
	overhead = 128
	// largeItem is the size above which an item waits for its turn.
	largeItem = 32 << 10
	// sendQueueBytes limits the items that need no turn.
	sendQueueBytes = 1 << 20
)

// sendQueue has the items that wait for the sender of a stream. It holds one large item at a time, so
// small ones pass the others.
type sendQueue[T any] struct {
	queue *queue.Queue[parcel[T]]
	turn  chan struct{}   // has an element while the queue has an item that has waited for its turn
	ended <-chan struct{} // is closed when the stream has ended
}

type parcel[T any] struct {
	item    T
	size    int
	hasTurn bool
}

func (p parcel[T]) bytes() int { return p.size }

func newSendQueue[T any](ended <-chan struct{}) sendQueue[T] {
	cost := func(p parcel[T]) int {
		if p.hasTurn {
			return 0
		}
		return p.size
	}
	return sendQueue[T]{queue: queue.New(sendQueueBytes, cost), turn: make(chan struct{}, 1), ended: ended}
}

// offer queues an item whose content has this size, unless it is large or the queue is full.
func (q sendQueue[T]) offer(item T, size int) (queued bool) {
	if size > largeItem {
		return false
	}
	return q.queue.Push(parcel[T]{item: item, size: overhead + size}) == nil
}

// put is offer for a caller that can wait. It returns false if ctx, the stream or its patience ends first.
func (q sendQueue[T]) put(ctx context.Context, item T, size int, patience time.Duration) bool {
	queued := q.offer(item, size)
	if queued {
		return true
	}

	select {
	case q.turn <- struct{}{}:
		q.queue.Add(parcel[T]{item: item, size: overhead + size, hasTurn: true})
		return true
	case <-ctx.Done():
	case <-time.After(patience):
	case <-q.ended:
	}
	return false
}

// note queues an item without content. Each call has only a few of them.
func (q sendQueue[T]) note(item T) { q.queue.Add(parcel[T]{item: item, size: overhead}) }

// open returns the item of a parcel that has left the queue.
func (q sendQueue[T]) open(p parcel[T]) T {
	if p.hasTurn {
		<-q.turn
	}
	return p.item
}
