package uplink

import (
	"hash/maphash"
	"slices"

	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
)

// An announcement gives a router the topics of this edge that it owns under the adopted view.
// The first one of a stream resets the interests at the router, and has all these topics. Later
// ones only add and remove the topics whose owner has changed, unless the router is of an
// earlier release. A view that interrupts an announcement begins the next one, which also
// covers the changes of the interrupted one.
//
// With many topics, an announcement takes longer than publishes may wait for the
// core's lock. It is therefore divided into steps, and the lock is free
// between them. Topics that are added or removed during an announcement are sent
// immediately. The announcement may repeat an added topic. The result is the same in
// any order.

// stepTopics is the approximate maximum number of topics that one step announces. A
// step always completes its last bucket.
const stepTopics = 1000

// buckets is the number of parts of the topics. An announcement continues with the next
// bucket.
const buckets = 1024

// topics is a set in buckets.
type topics struct {
	seed    maphash.Seed
	buckets [buckets][]string // sorted; a map needs twice the memory
	count   int
}

func newTopics() topics { return topics{seed: maphash.MakeSeed()} }

func (t *topics) bucket(topic string) *[]string {
	return &t.buckets[maphash.String(t.seed, topic)%buckets]
}

func (t *topics) add(topic string) {
	b := t.bucket(topic)
	if i, found := slices.BinarySearch(*b, topic); !found {
		*b = slices.Insert(*b, i, topic)
		t.count++
	}
}

// remove reports whether topic was in the set.
func (t *topics) remove(topic string) bool {
	b := t.bucket(topic)
	i, found := slices.BinarySearch(*b, topic)
	if !found {
		return false
	}
	t.count--
	if *b = slices.Delete(*b, i, i+1); len(*b) == 0 {
		*b = nil
	}
	return true
}

// announceAll starts an announcement to every router. The caller holds mu, and must
// call [core.announceRest] after it has released mu.
func (c *core) announceAll() {
	for _, p := range c.streams {
		p.moving = p.keeps && (p.moving || p.announced > 0) && c.adopted.hash != 0 // only a reset can express a view without routers
		p.beginAnnouncement()
	}
	c.announceStep()
}

// announceTo is announceAll for a new stream.
func (c *core) announceTo(p *routerStream) {
	p.beginAnnouncement()
	c.announceStep()
}

// beginAnnouncement restarts the announcement with the first bucket.
func (p *routerStream) beginAnnouncement() { p.bucket, p.announced, p.waiting = 0, 0, nil }

// announceRest completes all announcements. The caller must not hold mu.
func (c *core) announceRest() {
	for more := true; more; {
		c.mu.Lock()
		more = c.announceStep()
		c.mu.Unlock()
	}
}

// announceStep announces the next topics to the routers that have received the fewest
// buckets. It returns false if all announcements were complete. The caller holds mu.
func (c *core) announceStep() (more bool) {
	first, until := buckets, buckets
	for _, p := range c.streams {
		first = min(first, p.bucket)
	}
	for _, p := range c.streams {
		if p.bucket > first {
			until = min(until, p.bucket) // from this bucket on, both routers receive the same topics
		}
	}
	if first == buckets {
		c.earlier = nil
		return false
	}
	steps, next := map[string]*meshv1.Interest{}, first
	for id, p := range c.streams {
		if p.bucket == first {
			steps[id] = &meshv1.Interest{View: c.adopted.hash}
		}
	}
	for n := 0; next < until && n < stepTopics; next++ {
		for _, topic := range c.topics.buckets[next] {
			c.place(topic, steps)
			n++
		}
	}
	for id, step := range steps {
		c.announce(c.streams[id], step, next)
	}
	return true
}

// owners appends the owner of a topic to ids, and then its other owners in the earlier views.
func (c *core) owners(ids []string, topic string) []string {
	ids = append(ids, c.adopted.ring.Owner(topic))
	for _, view := range c.earlier {
		if id := view.Owner(topic); !slices.Contains(ids, id) {
			ids = append(ids, id)
		}
	}
	return ids
}

// place adds a topic to the steps of the routers that must learn of it. A topic whose joins wait
// is always added, because the acknowledgement under this view confirms them.
func (c *core) place(topic string, steps map[string]*meshv1.Interest) {
	var room [4]string
	ids := c.owners(room[:0], topic)
	owner, earlier := ids[0], ids[1:]
	if step := steps[owner]; step != nil && (len(earlier) > 0 || !c.streams[owner].moving || c.pending[topic] != nil) {
		step.Add = append(step.Add, topic)
	}
	for _, id := range earlier {
		if step := steps[id]; step != nil && c.streams[id].moving {
			step.Remove = append(step.Remove, topic)
		}
	}
}

// announce sends p the step with its topics of the buckets before next.
func (c *core) announce(p *routerStream, step *meshv1.Interest, next int) {
	begins := p.bucket == 0
	p.bucket, step.Complete = next, next == buckets
	if begins {
		step.Reset_ = !p.moving
		for _, m := range c.adopted.ring.Members() {
			step.Routers = append(step.Routers, m.ID)
		}
	} else if !step.GetComplete() && len(step.GetAdd())+len(step.GetRemove()) == 0 {
		return
	}
	added := step.GetAdd()
	seq := p.step(step)
	for _, topic := range added {
		if w := c.pending[topic]; w != nil {
			p.waiting = append(p.waiting, waiting{seq, topic, w})
		}
	}
	if next == buckets {
		p.announced = seq
	}
}
