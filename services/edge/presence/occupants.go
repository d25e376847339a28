package presence

import (
	"strings"

	"github.com/skein-mesh/skein/internal/occupancy"
	"github.com/skein-mesh/skein/services/edge/session"
)

// maxUserLen is the maximum size of a user with events, in bytes. Handlers have the same limit.
const maxUserLen = 1024

// Occupants returns the part of the tracker that sessions report their users and topics to, or
// nil if no backend receives events.
func (t *Tracker) Occupants() session.Occupants {
	if t.deps.Events.EventsHandler == "" {
		return nil
	}
	return &occupants{t, map[any]occupant{}}
}

// occupants remembers what each socket and channel is counted for. Sessions need no memory for
// that while events are off.
type occupants struct {
	tracker *Tracker
	all     map[any]occupant // guarded by the mutex of the tracker
}

type occupant struct{ user, topic occupancy.Key }

// Enter implements [session.Occupants].
func (o *occupants) Enter(who any, user, topic string) {
	t := o.tracker
	entered := occupant{user: o.userKey(user)}
	if t.deps.Events.ReportsTopic(topic) {
		entered.topic = occupancy.Key{Name: topic, IsTopic: true}
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	o.all[who] = entered
	t.core.occupancies.add(entered.user)
	t.core.occupancies.add(entered.topic)
}

// SetUser implements [session.Occupants].
func (o *occupants) SetUser(who any, user string) {
	t, key := o.tracker, o.userKey(user)
	t.mu.Lock()
	defer t.mu.Unlock()
	if old, ok := o.all[who]; ok && old.user != key {
		o.all[who] = occupant{key, old.topic}
		t.core.occupancies.add(key)
		t.core.occupancies.remove(old.user, false)
	}
}

// Leave implements [session.Occupants].
func (o *occupants) Leave(who any, returns bool) {
	t := o.tracker
	t.mu.Lock()
	defer t.mu.Unlock()
	left := o.all[who]
	delete(o.all, who)
	t.core.occupancies.remove(left.user, returns)
	t.core.occupancies.remove(left.topic, returns)
}

// userKey returns the key of a user, which has no name if the user causes no events.
func (o *occupants) userKey(user string) occupancy.Key {
	if !o.tracker.deps.Events.EventsUsers || len(user) > maxUserLen {
		return occupancy.Key{}
	}
	return occupancy.Key{Name: strings.ToValidUTF8(user, "\ufffd")}
}
