package census

import (
	"container/list"

	"github.com/skein-mesh/skein/internal/occupancy"
)

// Limits of a request. Express rejects bodies above 100 kB by default.
const (
	maxBatch      = 250
	maxBatchNames = 8 << 10 // bytes
)

// Event is a change of a user or a topic.
type Event struct {
	Key     occupancy.Key
	Time    int64 // milliseconds since 1970; unique for the key
	Present bool
}

// queue has the events that the backend has not acknowledged. Keys take turns, and batches shrink
// after a failure. So an event that the backend cannot process blocks only its own key.
type queue struct {
	keys   list.List // of *entry with pending events
	events int
	batch  int // maximum number of events in the next request
}

// add queues the last event of a key.
func (q *queue) add(k *entry) {
	k.pending = append(k.pending, Event{k.key, k.last.Time, k.last.Present})
	q.events++
	if k.queued == nil {
		k.queued = q.keys.PushBack(k)
	}
}

// remove removes all events of a key.
func (q *queue) remove(k *entry) {
	if k.queued != nil {
		q.keys.Remove(k.queued)
		q.events -= len(k.pending)
		k.pending, k.queued = nil, nil
	}
}

// next returns the oldest event of each key whose turn it is.
func (q *queue) next(owned func(occupancy.Key) bool) (events []Event) {
	for n, size := min(q.batch, q.keys.Len()), 0; n > 0 && size < maxBatchNames; n-- {
		k := entryOf(q.keys.Front())
		q.keys.MoveToBack(k.queued)
		if owned(k.key) {
			events, size = append(events, k.pending[0]), size+len(k.key.Name)
		}
	}
	return events
}

func (q *queue) resize(sent int, acknowledged bool) {
	if acknowledged {
		q.batch = min(2*q.batch, maxBatch)
	} else {
		q.batch = max(sent/2, 1)
	}
}

// acknowledge removes an event, and reports whether it was the last one of its key.
func (q *queue) acknowledge(k *entry, event Event) (last bool) {
	switch {
	case len(k.pending) == 0 || k.pending[0] != event: // an event of another owner has replaced it
		return false
	case len(k.pending) == 1:
		q.remove(k)
		return true
	}
	k.pending = k.pending[1:]
	q.events--
	return false
}
