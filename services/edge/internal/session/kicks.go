package session

import (
	"slices"
	"sync"
	"sync/atomic"

	"github.com/skein-mesh/skein/services/edge/internal/protocol"
)

// keptKicks is the number of kicks that may happen while a join waits for its user. Each needs about 120 bytes and
// its texts.
const keptKicks = 1 << 14

// kickLog has the latest kicks of users, which are numbered from 1. The zero value is ready.
type kickLog struct {
	count atomic.Uint64 // changes only under the lock

	mu     sync.Mutex        // guards the fields below
	ring   []keptKick        // number n is at (n-1) % keptKicks
	latest map[string]uint64 // the number of each user's latest kick in the ring
	missed uint64            // the number of the latest [Directory.MissedKicks], or 0
}

type keptKick struct {
	protocol.Kick

	connection uint64 // 0 for any
	previous   uint64 // number of the same user's kick before it, or 0
}

// KeepKick records the arguments of [Session.Disconnect] for the joins that turn out to belong to the user. A
// connection of 0 stands for all. Call it before the search for sessions.
func (d *Directory) KeepKick(user, topic, reason string, connection uint64) {
	l := &d.kicks
	l.mu.Lock()
	defer l.mu.Unlock()

	if l.latest == nil {
		l.latest = map[string]uint64{}
	}
	if len(l.ring) < keptKicks {
		l.ring = append(l.ring, keptKick{})
	}

	n := l.count.Add(1)
	slot := l.at(n)
	if n > keptKicks && l.latest[slot.User] == n-keptKicks {
		delete(l.latest, slot.User)
	}

	*slot = keptKick{protocol.Kick{User: user, Topic: topic, Reason: reason}, connection, l.latest[user]}
	l.latest[user] = n
}

func (l *kickLog) at(n uint64) *keptKick { return &l.ring[(n-1)%keptKicks] }

func (l *kickLog) since(mark uint64, user string, connection uint64) (kicks []protocol.Kick, complete bool) {
	if l.count.Load() == mark {
		return nil, true
	}

	l.mu.Lock()
	defer l.mu.Unlock()

	forgotten := l.count.Load() - uint64(len(l.ring))
	for n := l.latest[user]; n > max(mark, forgotten); n = l.at(n).previous {
		if k := l.at(n); k.connection == 0 || k.connection == connection {
			kicks = append(kicks, k.Kick)
		}
	}

	slices.Reverse(kicks)
	return kicks, mark >= max(forgotten, l.missed)
}

// missedKicks is a session as [protocol.Kicks]. Its methods run within a step.
type missedKicks Session

// Mark implements [protocol.Kicks].
func (m *missedKicks) Mark() uint64 { return m.shared.Directory.kicks.count.Load() }

// Since implements [protocol.Kicks]. A kick enters the log and then reads the directory, whereas the session enters
// the directory and then reads the log. So at least one of them finds the other.
func (m *missedKicks) Since(mark uint64, user string) (kicks []protocol.Kick, complete bool) {
	(*Session)(m).relist()
	return m.shared.Directory.kicks.since(mark, user, m.conn.ID())
}
