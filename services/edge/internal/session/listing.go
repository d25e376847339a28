package session

import (
	"cmp"
	"slices"

	"github.com/skein-mesh/skein/internal/ordered"
)

// listing records the entries of a session in the [Directory]. The session's lock guards it.
type listing struct {
	names *names  // nil if the session has no topic and at most one user, as most idle ones do
	user  userKey // the first user, or 0
	place place

	// Here, these cost no memory.
	counted uint8     // a bit for each [pushFailure] that has counted the session; see also otherBits
	lacking topicMark // of the topic whose rejected join has counted the session, or 0
}

// place says which index has the connection of a session.
type place uint8

const (
	unlisted place = iota
	listedOpen
	listedClosed
)

type names struct {
	moreUsers []userKey
	topics    []string
	fewTopics [1]string // saves one join an allocation
}

// relist makes the directory follow the client. The lock is held, so no search falls between a change and its entry.
// The entries are derived from the whole state, because many events can change a user or a subscription.
func (s *Session) relist() {
	d, old := s.shared.Directory, &s.listing

	var fewUsers, fewTopics [4]string
	var fewKeys, fewOldKeys [4]userKey
	users, topics := s.client.Reach(fewUsers[:0], fewTopics[:0])
	keys := fewKeys[:0]
	for _, user := range users {
		if key := d.keyOf(user); !slices.Contains(keys, key) {
			keys = append(keys, key)
		}
	}

	oldKeys := fewOldKeys[:0]
	var oldTopics []string
	if old.user != 0 {
		oldKeys = append(oldKeys, old.user)
	}
	if old.names != nil {
		oldKeys, oldTopics = append(oldKeys, old.names.moreUsers...), old.names.topics
	}

	next := s.place()
	if next == old.place && slices.Equal(keys, oldKeys) && slices.Equal(topics, oldTopics) {
		return
	}

	d.mu.Lock()
	d.move(s, old.place, next)
	replace(&d.users, s, oldKeys, keys)
	replace(&d.topics, s, oldTopics, topics)
	d.mu.Unlock()

	old.place = next
	old.keep(keys, topics)
}

func (s *Session) place() place {
	switch {
	case s.client.Finished():
		return unlisted
	case s.client.Closed():
		return listedClosed
	}
	return listedOpen
}

// keep stores a copy of the names.
func (l *listing) keep(users []userKey, topics []string) {
	l.user = 0
	if len(users) > 0 {
		l.user, users = users[0], users[1:]
	}
	if len(users) == 0 && len(topics) == 0 {
		l.names = nil
		return
	}

	if l.names == nil {
		l.names = new(names)
		l.names.topics = l.names.fewTopics[:0]
	}
	l.names.moreUsers = append(l.names.moreUsers[:0], users...)
	l.names.topics = append(l.names.topics[:0], topics...)
}

// move changes the place of a session. The lock is held.
func (d *Directory) move(s *Session, from, to place) {
	if from == to {
		return
	}

	indexes := [...]*ordered.Index[uint64, Session]{listedOpen: &d.open, listedClosed: &d.closed}
	if from != unlisted {
		indexes[from].Remove(s.conn.ID(), s)
	}
	if to != unlisted {
		indexes[to].Add(s.conn.ID(), s)
	}
}

// replace changes the keys of a session in an index. Most steps change one channel of many, so it skips the equal
// beginnings and ends of both lists.
func replace[K cmp.Ordered](index *ordered.Index[K, Session], s *Session, old, next []K) {
	added := next
	for len(old) > 0 && len(added) > 0 && old[0] == added[0] {
		old, added = old[1:], added[1:]
	}
	for len(old) > 0 && len(added) > 0 && old[len(old)-1] == added[len(added)-1] {
		old, added = old[:len(old)-1], added[:len(added)-1]
	}

	for _, key := range old {
		if !slices.Contains(next, key) {
			index.Remove(key, s)
		}
	}
	for _, key := range added {
		index.Add(key, s)
	}
}
