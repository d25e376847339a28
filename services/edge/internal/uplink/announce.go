package uplink

import (
	"hash/maphash"
	"slices"

	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
)

// An announcement gives a router the topics of this edge that it owns under the adopted view.
// The first one of a stream resets the interests at the router, and has all these topics. Later
// ones only add and remove the topics whose owner has changed. A view that interrupts an
// announcement begins the next one, which also covers the changes of the interrupted one.
//
// With many topics, an announcement takes longer than publishes may wait for the
// core's lock. It is therefore divided into steps, and the lock is free
// between them. Topics that are added or removed during an announcement are sent
// immediately. The announcement may repeat an added topic. The result is the same in
// any order.

// stepTopics is the approximate maximum number of topics that one step announces. A
// step always completes its last bucket.
const stepTopics = 1000

// buckets is the number of parts of a [topicSet]. Each stream remembers which part it announces next.
const buckets = 1024

// topicSet is a set of topics, divided into buckets by hash. A topic never changes its bucket, so an announcement can
// resume at a bucket although the set has changed in the meantime. It is guarded by the core's mu.
type topicSet struct {
	seed    maphash.Seed
	buckets [buckets][]string // sorted; a map needs twice the memory
	count   int
}

func newTopicSet() topicSet { return topicSet{seed: maphash.MakeSeed()} }

func (t *topicSet) bucket(topic string) *[]string {
	return &t.buckets[maphash.String(t.seed, topic)%buckets]
}

func (t *topicSet) add(topic string) {
	b := t.bucket(topic)
	if i, found := slices.BinarySearch(*b, topic); !found {
		*b = slices.Insert(*b, i, topic)
		t.count++
	}
}

// remove reports whether topic was in the set.
func (t *topicSet) remove(topic string) bool {
	b := t.bucket(topic)
	i, found := slices.BinarySearch(*b, topic)
	if !found {
		return false
	}

	t.count--
	*b = slices.Delete(*b, i, i+1)
	if len(*b) == 0 {
		*b = nil
	}
	return true
}

// announceAll starts an announcement to every router. The caller holds mu, and must
// call [core.continueAnnouncing].
func (c *core) announceAll() {
	for _, stream := range c.streams {
		// Changes alone are enough only if the stream has already carried one complete announcement.
		hasBaseline := stream.incremental || stream.announcedStep > 0
		hasRouters := c.adopted.hash != 0 // only a reset can express a view without routers
		stream.incremental = hasBaseline && hasRouters
		stream.beginAnnouncement()
	}

	c.announceStep()
}

// announceTo is announceAll for a new stream.
func (c *core) announceTo(stream *routerStream) {
	stream.beginAnnouncement()
	c.announceStep()
}

// beginAnnouncement restarts the announcement with the first bucket. It forgets the waiting joins, because the
// announcement sends each of them again, to its current owner.
func (s *routerStream) beginAnnouncement() {
	s.nextBucket = 0
	s.announcedStep = 0
	s.waiting = nil
}

// continueAnnouncing makes one more step, and leaves any further ones to another goroutine than the stream's receiver.
func (c *core) continueAnnouncing(fx *effects) { fx.announcing = c.announceStep() }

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
	// The step ends when it catches up with a stream that is further ahead, so that both share the remaining steps.
	first, until := buckets, buckets
	for _, stream := range c.streams {
		first = min(first, stream.nextBucket)
	}
	for _, stream := range c.streams {
		if stream.nextBucket > first {
			until = min(until, stream.nextBucket)
		}
	}
	if first == buckets {
		c.earlierViews = nil
		return false
	}

	steps := map[string]*meshv1.Interest{}
	for id, stream := range c.streams {
		if stream.nextBucket == first {
			steps[id] = &meshv1.Interest{View: c.adopted.hash}
		}
	}

	next := first
	visited := 0
	for next < until && visited < stepTopics {
		for _, topic := range c.topics.buckets[next] {
			c.addToSteps(topic, steps)
			visited++
		}
		next++
	}

	for id, step := range steps {
		c.sendAnnouncement(c.streams[id], step, next)
	}
	return true
}

// appendOwners appends the owner of a topic to ids, and then its other owners in the earlier views.
func (c *core) appendOwners(ids []string, topic string) []string {
	ids = append(ids, c.adopted.ring.Owner(topic))
	for _, view := range c.earlierViews {
		if id := view.Owner(topic); !slices.Contains(ids, id) {
			ids = append(ids, id)
		}
	}
	return ids
}

// addToSteps adds a topic to the steps of the routers that must learn of it. A topic whose joins wait
// is always added, because the acknowledgement under this view confirms them.
func (c *core) addToSteps(topic string, steps map[string]*meshv1.Interest) {
	var scratch [4]string
	ids := c.appendOwners(scratch[:0], topic)
	owner, earlier := ids[0], ids[1:]

	if step := steps[owner]; step != nil {
		ownerMayLackIt := len(earlier) > 0 || !c.streams[owner].incremental
		if ownerMayLackIt || c.pending[topic] != nil {
			step.Add = append(step.Add, topic)
		}
	}

	// An announcement that is not incremental begins with a reset, so it has nothing to remove.
	for _, id := range earlier {
		if step := steps[id]; step != nil && c.streams[id].incremental {
			step.Remove = append(step.Remove, topic)
		}
	}
}

// sendAnnouncement sends one step of an announcement, which covers the buckets up to, but not including, next.
func (c *core) sendAnnouncement(stream *routerStream, step *meshv1.Interest, next int) {
	begins := stream.nextBucket == 0
	stream.nextBucket = next
	step.Complete = next == buckets

	// The router needs the first and the last step even without topics, because they delimit the announcement.
	empty := len(step.GetAdd())+len(step.GetRemove()) == 0
	if empty && !begins && !step.GetComplete() {
		return
	}
	if begins {
		step.Reset_ = !stream.incremental
		for _, m := range c.adopted.ring.Members() {
			step.Routers = append(step.Routers, m.ID)
		}
	}

	added := step.GetAdd()
	seq := stream.sendStep(step)
	for _, topic := range added {
		if join := c.pending[topic]; join != nil {
			stream.waiting = append(stream.waiting, sentJoin{seq, topic, join})
		}
	}
	if next == buckets {
		stream.announcedStep = seq
	}
}
