// Package turns orders the calls that wait for a handler, at edges and at routers. Classes are
// served by priority. Within a class the tenants take turns, and within a tenant its users.
// It has no clock or lock.
package turns

import (
	"container/heap"
	"container/list"
	"time"
)

// Class is the priority of a call.
type Class int

// Classes, the most urgent first: clients that have joined come before those that want to join or connect.
const (
	Push Class = iota
	Join
	Connect
	Background // leave calls and events, for which no client waits
	Classes    // the number of classes
)

// String returns the label of c in metrics.
func (c Class) String() string { return [Classes]string{"push", "join", "connect", "background"}[c] }

// interval is the number of turns after which c goes before more urgent classes. Without this
// share, one flood of pushes would keep all new clients out.
func (c Class) interval() int { return [Classes]int{0, 8, 16, 16}[c] }

// Entry is a call. Its exported fields must not change while it is in a queue.
type Entry[T any] struct {
	Value   T
	Class   Class
	Caller  Caller
	Bytes   int
	Arrived time.Time
	Latest  time.Time // when it expires

	user    *group // nil outside a queue
	inUser  *list.Element
	inClass *list.Element
	index   int
}

// Queued reports whether e is in a queue.
func (e *Entry[T]) Queued() bool { return e.user != nil }

// Before ranks the entry that expires first.
func (e *Entry[T]) Before(other *Entry[T]) bool { return e.Latest.Before(other.Latest) }

// Moved records the position in a heap.
func (e *Entry[T]) Moved(index int) { e.index = index }

// Queue has the calls that wait. The zero value is an empty queue.
//
// Each entry is in three orders at once: the list of its user decides its turn, the arrivals of its class show the
// longest wait, and the heap finds the next one to expire. Only Add and Remove change which entries these have.
type Queue[T any] struct {
	classes  [Classes]group
	arrivals [Classes]list.List // of entries, the oldest first
	cooldown [Classes]int       // turns until a class may go first again
	expiry   ranking[*Entry[T]]
}

// Len returns the number of entries.
func (q *Queue[T]) Len() int { return len(q.expiry) }

// Bytes returns the size of all entries.
func (q *Queue[T]) Bytes() (n int) {
	for c := range Classes {
		n += q.classes[c].bytes
	}
	return n
}

// Waiting returns the number of entries of a class, and the arrival of the oldest one.
func (q *Queue[T]) Waiting(c Class) (n int, since time.Time) {
	n = q.arrivals[c].Len()
	if n > 0 {
		since = valueOf[*Entry[T]](q.arrivals[c].Front()).Arrived
	}
	return n, since
}

// WaitingFor returns the number of entries of a user, or of the whole tenant if who has no user.
func (q *Queue[T]) WaitingFor(who Caller) (n int) {
	for c := range Classes {
		g := q.classes[c].byName[who.Tenant]
		if g != nil && who.User != "" {
			g = g.byName[who.User]
		}
		if g != nil {
			n += g.entries
		}
	}
	return n
}

// Add puts e behind the other entries of its user.
func (q *Queue[T]) Add(e *Entry[T]) {
	e.user = q.classes[e.Class].member(e.Caller.Tenant).member(e.Caller.User)
	e.inUser = e.user.order.PushBack(e)
	e.inClass = q.arrivals[e.Class].PushBack(e)
	e.user.grow(1, e.Bytes)
	heap.Push(&q.expiry, e)
}

// Remove removes an entry that is in q.
func (q *Queue[T]) Remove(e *Entry[T]) {
	heap.Remove(&q.expiry, e.index)
	q.arrivals[e.Class].Remove(e.inClass)
	e.user.order.Remove(e.inUser)
	e.user.grow(-1, -e.Bytes)
	e.user, e.inUser, e.inClass = nil, nil, nil
}

// Next removes the entry whose turn it is. It returns nil if q is empty. The most urgent class with entries is served,
// unless the cooldown of a less urgent one has ended. Of several such classes, the least urgent one is served.
func (q *Queue[T]) Next() *Entry[T] {
	next := Classes
	for c := range Classes {
		q.cooldown[c] = max(q.cooldown[c]-1, 0)
		goesFirst := next == Classes || q.cooldown[c] == 0
		if q.classes[c].entries > 0 && goesFirst {
			next = c
		}
	}
	if next == Classes {
		return nil
	}

	q.cooldown[next] = next.interval()
	tenant := q.classes[next].turn()
	user := tenant.turn()
	e := valueOf[*Entry[T]](user.order.Front())
	q.Remove(e)
	return e
}

// Expiry returns the time at which the next entry expires, or zero if q is empty.
func (q *Queue[T]) Expiry() time.Time {
	if q.Len() == 0 {
		return time.Time{}
	}
	return q.expiry[0].Latest
}

// Expired removes an entry whose time is over. It returns nil if there is none.
func (q *Queue[T]) Expired(now time.Time) *Entry[T] {
	if q.Len() == 0 || now.Before(q.Expiry()) {
		return nil
	}

	e := q.expiry[0]
	q.Remove(e)
	return e
}

// Shed removes the entry that a full queue gives up: the newest one of the largest user of the
// largest tenant of the largest class. So a flood displaces only itself. q must not be empty.
func (q *Queue[T]) Shed() *Entry[T] {
	largest := &q.classes[Push]
	for c := range Classes {
		if g := &q.classes[c]; g.entries > 0 && g.bytes >= largest.bytes {
			largest = g
		}
	}

	tenant := largest.bySize[0]
	user := tenant.bySize[0]
	e := valueOf[*Entry[T]](user.order.Back())
	q.Remove(e)
	return e
}
