package presence

import (
	"github.com/skein-mesh/skein/pkg/ring"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
)

// stepSize is the number of topics, channels or keys that the core visits between two pauses.
const stepSize = 1024

// walk counts the work of a loop over the whole edge, and pauses it after each step. Go lets a map change between
// the turns of a loop: it still yields each entry that stays, and none that was deleted.
type walk struct {
	pause func() // see [core.pause]
	work  int    // since the last pause
}

// due adds work, and reports whether the caller must call pause now.
func (w *walk) due(work int) bool {
	w.work += work
	if w.work < stepSize {
		return false
	}
	w.work = 0
	return true
}

// announcement reports topics to their owners, after a new stream or view. Announcements never overlap. Until one has
// reached a topic, that topic keeps its earlier stream, so each instance receives the same steps as if the edge had
// learned of the change a little later.
type announcement struct {
	number uint64    // see [topic.announced]
	before ring.Ring // the view before it
	fresh  port      // the new stream; nil after a new view
}

// portOf returns the stream that has the presences of a topic, or nil.
func (c *core) portOf(t *topic) port {
	a := &c.announcement
	if t.announced == a.number {
		return c.ownerPort(t.name)
	}

	if p := c.ports[a.before.Owner(t.name)]; p != a.fresh {
		return p
	}
	return nil
}

// eachTopic begins an announcement, and calls visit for the topics that existed before.
func (c *core) eachTopic(before ring.Ring, fresh port, visit func(*topic)) {
	c.announcement = announcement{c.announcement.number + 1, before, fresh}

	w := walk{pause: c.pause}
	for _, t := range c.topics {
		if t.announced == c.announcement.number {
			continue
		}

		t.announced = c.announcement.number
		visit(t)
		if w.due(len(t.members)) {
			w.pause()
		}
	}
	c.announcement.fresh = nil
}

// attach adds a stream to an instance, and reports all topics that the instance owns.
func (c *core) attach(instance string, p port) {
	c.ports[instance] = p
	c.eachTopic(c.view, p, func(t *topic) {
		if c.view.Owner(t.name) == instance {
			c.announce(t)
		}
	})
	c.announced(p)
}

// detach removes a stream. Replicas are kept.
func (c *core) detach(instance string, p port) {
	if c.ports[instance] == p {
		delete(c.ports, instance)
	}
}

// adopt sets the ready presence instances. Topics with a new owner are reported to it,
// and released at the previous owner.
func (c *core) adopt(view ring.Ring) {
	before := c.view
	if view.Hash() == before.Hash() {
		return
	}
	c.view = view

	for _, p := range c.ports {
		p.send(&meshv1.TrackStep{Step: &meshv1.TrackStep_Announcing{Announcing: true}})
	}

	c.eachTopic(before, nil, func(t *topic) {
		old := before.Owner(t.name)
		if view.Owner(t.name) == old {
			return
		}
		if p := c.ports[old]; p != nil {
			change := &meshv1.TrackChange{Topic: t.name, Release: true}
			p.send(&meshv1.TrackStep{Step: &meshv1.TrackStep_Change{Change: change}})
		}
		c.announce(t)
		c.plan(t) // without an owner, channels do not wait for its state
	})

	for _, p := range c.ports {
		c.announced(p)
	}
}

// announce reports all presences of a topic to its owner, and requests those of the other
// edges. It does not pause, because the owner could not keep a presence that moves before it has arrived.
func (c *core) announce(t *topic) {
	change := &meshv1.TrackChange{}
	c.requestState(t, change)
	for _, r := range t.members {
		if r == nil {
			continue
		}
		if len(change.GetPut()) == stepPresences {
			c.sendChange(t, change)
			change = &meshv1.TrackChange{}
		}
		r.putInto(change)
	}
	c.sendChange(t, change)
}

func (c *core) announced(p port) {
	c.occupancies.announce(p, c.pause)
	p.send(&meshv1.TrackStep{Step: &meshv1.TrackStep_Announced{Announced: c.view.Hash()}})
}

// announcementBytes returns the most that one announcement adds to the queue of a stream.
func (c *core) announcementBytes() int {
	items := 2*c.presences + len(c.occupancies.keys) // an unverified presence is listed twice
	steps := len(c.topics) + items/stepPresences + len(c.occupancies.keys)/stepSize
	return steps*stepBytes + items*presenceBytes
}
