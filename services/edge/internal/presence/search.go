package presence

import (
	"github.com/skein-mesh/skein/internal/ordered"
	"github.com/skein-mesh/skein/services/edge/internal/session"
)

// searchIndex has the channels of this edge that have an entry in a list.
type searchIndex struct {
	byKey        ordered.Index[string, session.Channel]
	byConnection ordered.Index[uint64, session.Channel]
}

// KeyOf returns the key of a connection in the list of a topic, or "" if it has no entry there.
func (t *Tracker) KeyOf(connection uint64, name string) string {
	t.mu.Lock()
	_, hasList := t.core.topics[name]
	t.mu.Unlock()
	if !hasList {
		return ""
	}

	defer t.lockForWalk()()
	index := t.core.searchable()
	one := t.core.topics[name]
	if one == nil {
		return ""
	}

	for _, channel := range index.byConnection.Append(nil, connection) {
		if p := one.members[channel]; p != nil {
			return p.GetKey()
		}
	}
	return ""
}

// WithKey returns the channels of this edge that have an entry with this key, in any topic.
func (t *Tracker) WithKey(key string) []*session.Channel {
	defer t.lockForWalk()()
	return t.core.searchable().byKey.Append(nil, key)
}

// searchable builds the index at its first call. Only operators search, so other edges save the memory.
func (c *core) searchable() *searchIndex {
	if c.index != nil {
		return c.index
	}

	c.index = new(searchIndex) // first, so that it follows the changes during the pauses
	progress := walk{pause: c.pause}
	for _, one := range c.topics {
		for w, p := range one.members {
			c.rekey(w, nil, p)
			if progress.due(1) {
				progress.pause()
			}
		}
	}
	return c.index
}

// rekey follows a change of the presence of w. Both presences may be nil.
func (c *core) rekey(w session.Watcher, old, next *listedPresence) {
	channel, ok := w.(*session.Channel)
	if c.index == nil || !ok {
		return
	}

	if old != nil {
		c.index.byKey.Remove(old.GetKey(), channel)
		c.index.byConnection.Remove(channel.Connection, channel)
	}
	if next != nil {
		c.index.byKey.Add(next.GetKey(), channel)
		c.index.byConnection.Add(channel.Connection, channel)
	}
}
