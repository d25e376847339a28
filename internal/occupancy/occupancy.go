// Package occupancy has the values that edges and presence instances exchange for the events
// about users and topics.
package occupancy

import (
	"time"

	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
)

// ReturnTime is the minimum grace time for clients that did not choose to leave: those that
// were moved, or whose topic had no router.
const ReturnTime = 10 * time.Second

// Key identifies a user or a topic.
type Key struct {
	Name    string
	IsTopic bool
}

// Last is the latest event of a key. The zero value means that there is none.
type Last struct {
	Time      int64 // milliseconds since 1970
	Present   bool  // user.online or topic.occupied
	Delivered bool
}

// Replaces reports whether l is a later event than other, or a later state of the same event.
func (l Last) Replaces(other Last) bool {
	if l.Time != other.Time {
		return l.Time > other.Time
	}
	return l.Delivered && !other.Delivered
}

// Encode returns the message for a key and its last event.
func Encode(key Key, last Last) *meshv1.Occupancy {
	m := &meshv1.Occupancy{Name: key.Name, IsTopic: key.IsTopic}
	if last != (Last{}) {
		m.Last = &meshv1.LastEvent{TimeMs: last.Time, Present: last.Present, Delivered: last.Delivered}
	}
	return m
}

// Decode reverses [Encode].
func Decode(m *meshv1.Occupancy) (Key, Last) {
	last := m.GetLast()
	return Key{m.GetName(), m.GetIsTopic()}, Last{last.GetTimeMs(), last.GetPresent(), last.GetDelivered()}
}
