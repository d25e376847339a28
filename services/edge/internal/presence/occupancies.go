package presence

import (
	"slices"
	"time"

	"github.com/skein-mesh/skein/internal/occupancy"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
)

// occupancies counts the clients of each user and topic on this edge; a key is such a user or topic. It reports the
// first and the last client to the presence instance that owns the name. That instance derives events such as
// user.online, and has the edge store the latest one of each key, so that the next owner can continue from it. The
// zero [occupancy.Last] stands for no event. occupancies is not safe for concurrent use.
type occupancies struct {
	grace time.Duration
	now   func() time.Time
	owner func(name string) port // returns nil if the owner is not connected
	keys  map[occupancy.Key]*occupied
}

// occupied is the state of a key with clients or with a stored event.
type occupied struct {
	clients int
	until   time.Time // end of the grace time of the clients that have left
	last    occupancy.Last
}

func (o *occupancies) at(key occupancy.Key) *occupied {
	if o.keys[key] == nil {
		o.keys[key] = &occupied{}
	}
	return o.keys[key]
}

// add counts a client. It ignores a key without a name, as does remove.
func (o *occupancies) add(key occupancy.Key) {
	if key.Name == "" {
		return
	}

	k := o.at(key)
	k.clients++
	if k.clients == 1 {
		o.report(key)
	}
}

// remove undoes add. returns is set if the client did not choose to leave.
func (o *occupancies) remove(key occupancy.Key, returns bool) {
	k := o.keys[key]
	if k == nil {
		return
	}

	o.startGrace(k, returns)
	k.clients--
	if k.clients > 0 {
		return
	}

	o.report(key)
	if k.last == (occupancy.Last{}) {
		delete(o.keys, key)
	}
}

// startGrace starts the time in which a client can return without an event. It never shortens a running one.
func (o *occupancies) startGrace(k *occupied, returns bool) {
	grace := o.grace
	if returns {
		grace = max(grace, occupancy.ReturnTime)
	}
	if until := o.now().Add(grace); until.After(k.until) {
		k.until = until
	}
}

// store keeps the event that an instance has sent. With no event in m, the owner deletes a key without clients.
// An event from a previous owner is passed on to the current one.
func (o *occupancies) store(from port, m *meshv1.Occupancy) {
	key, last := occupancy.Decode(m)
	k, owns := o.keys[key], o.owner(key.Name) == from
	if last == (occupancy.Last{}) {
		if k != nil && k.clients == 0 && owns {
			delete(o.keys, key)
		}
		return
	}

	if k == nil {
		k = o.at(key)
		o.startGrace(k, true) // the edge of its clients may have just ended
	}
	if last.Replaces(k.last) {
		k.last = last
	}

	if !owns {
		o.report(key)
	}
}

func (o *occupancies) report(key occupancy.Key) {
	if p := o.owner(key.Name); p != nil {
		sendOccupancies(p, o.describe(key))
	}
}

// announce reports all keys that an instance owns.
func (o *occupancies) announce(p port, pause func()) {
	var described []*meshv1.Occupancy
	send := func() {
		for part := range slices.Chunk(described, stepPresences) {
			sendOccupancies(p, part...)
		}
		described = nil
	}

	w := walk{pause: pause}
	for key := range o.keys {
		if o.owner(key.Name) == p {
			described = append(described, o.describe(key))
		}
		if w.due(1) {
			send() // first, or it could undo a change during the pause
			w.pause()
		}
	}
	send()
}

// connected reports whether the owner of every key is connected.
func (o *occupancies) connected() bool {
	for key := range o.keys {
		if o.owner(key.Name) == nil {
			return false
		}
	}
	return true
}

func (o *occupancies) describe(key occupancy.Key) *meshv1.Occupancy {
	k := o.keys[key]
	m := occupancy.Encode(key, k.last)
	m.Present, m.WaitMs = k.clients > 0, max(k.until.Sub(o.now()), 0).Milliseconds()
	return m
}

func sendOccupancies(p port, items ...*meshv1.Occupancy) {
	p.send(&meshv1.TrackStep{Step: &meshv1.TrackStep_Occupancies{Occupancies: &meshv1.Occupancies{Items: items}}})
}
