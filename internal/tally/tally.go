// Package tally keeps the number of the latest successful disconnect of each router process. Routers and edges pass
// these tallies to each other, so an edge learns that it has missed a disconnect even if that router has ended.
//
// docs/decisions/0061-a-ban-holds.md has the reasons.
package tally

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/skein-mesh/skein/pkg/ring"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
)

// Max is the number of router processes in a list. A full list forgets the one whose last disconnect is oldest.
const Max = 256

// List has the tallies that a process knows. The zero value is ready. All methods may be called concurrently.
type List struct {
	version atomic.Uint64 // counts the changes; it rises only under the lock

	mu      sync.Mutex
	entries []entry // oldest disconnect first
}

type entry struct {
	tally   *meshv1.Tally // immutable
	at      time.Time     // of its last disconnect, by the clock of this process
	version uint64        // of the list, after this entry was added
}

// Process returns the router process of a tally.
func Process(t *meshv1.Tally) ring.Member {
	return ring.Member{ID: t.GetRouter(), Incarnation: t.GetIncarnation()}
}

// Merge adds a tally, and reports whether it has changed the list.
func (l *List) Merge(t *meshv1.Tally, now time.Time) (changed bool) {
	l.mu.Lock()
	defer l.mu.Unlock()

	next := entry{tally: proto.CloneOf(t), at: now.Add(-t.GetAge().AsDuration())}
	if i := l.index(Process(t)); i >= 0 {
		// Disconnects run in parallel, so a lower number can succeed later.
		known := l.entries[i]
		next.tally.Latest = max(t.GetLatest(), known.tally.GetLatest())
		next.tally.LatestWithoutUser = max(t.GetLatestWithoutUser(), known.tally.GetLatestWithoutUser())
		sameLatest := next.tally.GetLatest() == known.tally.GetLatest()
		if sameLatest && next.tally.GetLatestWithoutUser() == known.tally.GetLatestWithoutUser() {
			return false
		}

		if known.at.After(next.at) {
			next.at = known.at
		}
		l.entries = slices.Delete(l.entries, i, i+1)
	}

	if len(l.entries) == Max {
		if !next.at.After(l.entries[0].at) {
			return false
		}
		l.entries = slices.Delete(l.entries, 0, 1)
	}

	next.version = l.version.Add(1)
	place, _ := slices.BinarySearchFunc(l.entries, next.at, func(e entry, at time.Time) int { return e.at.Compare(at) })
	l.entries = slices.Insert(l.entries, place, next)
	return true
}

func (l *List) index(router ring.Member) int {
	return slices.IndexFunc(l.entries, func(e entry) bool { return Process(e.tally) == router })
}

// Has reports whether the list has the tally of a router process.
func (l *List) Has(router ring.Member) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.index(router) >= 0
}

// All returns the tallies with their current ages.
func (l *List) All(now time.Time) []*meshv1.Tally { return l.Changes(new(Cursor), now) }

// Cursor is how much of a list the sender of one stream has sent. The zero value stands for nothing.
type Cursor uint64

// Changes returns the tallies that have changed after a cursor, and advances it. Without a change it takes no lock, so
// it can run for every message.
func (l *List) Changes(sent *Cursor, now time.Time) (changed []*meshv1.Tally) {
	if Cursor(l.version.Load()) == *sent {
		return nil
	}

	l.mu.Lock()
	defer l.mu.Unlock()
	for _, e := range l.entries {
		if Cursor(e.version) > *sent {
			t := proto.CloneOf(e.tally)
			t.Age = durationpb.New(now.Sub(e.at))
			changed = append(changed, t)
		}
	}
	*sent = Cursor(l.version.Load())
	return changed
}
