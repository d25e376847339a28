// Package latest decides when a client receives the values of events of which only the latest
// counts, such as cursors.
//
// A frame in a buffer of the kernel or of a proxy can neither be replaced nor overtaken. So a
// [Pacer] keeps values in a [Queue] while earlier ones are still on their way, and all other frames
// pass them. Over WebSocket, pings measure what is on its way (window.go). Other transports only
// have the length of their send queue.
//
// The package has no lock and no clock. Times are in nanoseconds.
package latest

import (
	"slices"

	"github.com/skein-mesh/skein/pkg/wsframe"
)

// Value is one broadcast for one client.
type Value struct {
	Key   uint64 // values with the same key replace each other
	Frame wsframe.Frame
	Owner Owner
}

// Owner is the channel of a value. Its methods only count, because callers hold locks.
type Owner interface {
	// Replaced reports that the client receives a newer value instead.
	Replaced()
	// Dropped reports that too many values with other keys were waiting.
	Dropped()
}

// Outbox is the part of a connection that takes values. Its methods never block.
type Outbox interface {
	// ExpectLatest announces values, so that the connection can prepare its measurement.
	ExpectLatest()
	// SendLatest sends v now or later, unless a newer value replaces it. It never closes the connection.
	SendLatest(v Value)
	// ForgetLatest removes the waiting values of a channel.
	ForgetLatest(o Owner)
}

// overhead is the memory of a waiting value in addition to its frame, in bytes.
const overhead = 96

func (v Value) cost() int { return v.Frame.Len() + overhead }

// Queue has waiting values, oldest first. The zero value is ready, and keeps every value.
type Queue struct {
	values []Value
	popped int            // number of values before values[0]
	index  map[uint64]int // by key: popped plus the index in values; nil unless the queue replaces
	cost   int
}

// Len returns the number of values.
func (q *Queue) Len() int { return len(q.values) }

// Cost returns the size of the queue in bytes.
func (q *Queue) Cost() int { return q.cost }

// Replaces reports whether the queue has only one value for each key.
func (q *Queue) Replaces() bool { return q.index != nil }

// Add queues v. Above limit bytes, the queue begins to replace. If that is not enough, it drops the
// oldest values, except for the last one.
func (q *Queue) Add(v Value, limit int) {
	q.put(v)
	if q.cost > limit {
		q.Replace()
	}
	for q.cost > limit && len(q.values) > 1 {
		q.Pop().Owner.Dropped()
	}
}

// maxHeld limits the bytes of [Queue.Hold].
const maxHeld = 256 << 10

// Hold is Add for a client that has no reply to its join yet, and so needs only the latest values.
func (q *Queue) Hold(v Value) {
	q.Replace()
	q.Add(v, maxHeld)
}

// put gives v the place of the value that it replaces, so that all keys take turns.
func (q *Queue) put(v Value) {
	q.cost += v.cost()
	if i, ok := q.index[v.Key]; ok {
		old := &q.values[i-q.popped]
		q.cost -= old.cost()
		old.Owner.Replaced()
		*old = v
		return
	}

	if q.index != nil {
		q.index[v.Key] = q.popped + len(q.values)
	}
	q.values = append(q.values, v)
}

// Replace keeps only the latest value of each key, now and from now on.
func (q *Queue) Replace() {
	if q.index == nil {
		q.rebuild(q.values, true)
	}
}

func (q *Queue) rebuild(values []Value, replaces bool) {
	*q = Queue{}
	if replaces {
		q.index = map[uint64]int{}
	}
	for _, v := range values {
		q.put(v)
	}
}

// Pop removes the oldest value. The queue must not be empty.
func (q *Queue) Pop() Value {
	v := q.values[0]
	q.values[0] = Value{}
	q.values = q.values[1:]
	q.popped++
	q.cost -= v.cost()
	delete(q.index, v.Key)

	if len(q.values) == 0 {
		q.rebuild(nil, q.Replaces()) // frees the memory
	}
	return v
}

// Forget removes the values of a channel.
func (q *Queue) Forget(o Owner) {
	kept := slices.DeleteFunc(q.values, func(v Value) bool { return v.Owner == o })
	if len(kept) < len(q.values) {
		q.rebuild(kept, q.Replaces())
	}
}
