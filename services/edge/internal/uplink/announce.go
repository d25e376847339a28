package uplink

import (
	"hash/maphash"
	"slices"

	"github.com/skein-mesh/skein/pkg/ring"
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

// announcement is the progress of one stream.
type announcement struct {
	nextBucket    int        // index of the next bucket of topics to announce
	incremental   bool       // it has only the topics whose owner has changed
	announcedStep uint64     // its last step; 0 while it is incomplete
	waiting       []sentJoin // joins that wait for an acknowledgement, by seq
}

// stepTopics is the approximate maximum number of topics that one step announces. A
// step always completes its last bucket.
const stepTopics = 1000

// buckets is the number of parts of a [topicSet]. Each stream remembers which part it announces next.
const buckets = 1024

// topicSet is a set of topics, divided into buckets by hash. A topic never changes its bucket, so an announcement can
// resume at a bucket although the set has changed in the meantime.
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

// announceAll starts an announcement to every router, after the adopted view has replaced previous. The caller must
// continue it with [interests.announceStep].
func (in *interests) announceAll(previous ring.Ring) {
	in.earlierViews = append(in.earlierViews, previous)
	for _, stream := range in.fleet.streams {
		// Changes alone are enough only if the stream has already carried one complete announcement.
		hasBaseline := stream.incremental || stream.announcedStep > 0
		hasRouters := in.fleet.adopted.hash != 0 // only a reset can express a view without routers
		stream.incremental = hasBaseline && hasRouters
		stream.restart()
	}

	in.announceStep()
}

// announceTo is announceAll for a new stream.
func (in *interests) announceTo(stream *routerStream) {
	stream.restart()
	in.announceStep()
}

// restart begins the announcement with the first bucket. It forgets the waiting joins, because the announcement sends
// each of them again, to its current owner.
func (a *announcement) restart() { *a = announcement{incremental: a.incremental} }

// announceStep announces the next topics to the routers that have received the fewest
// buckets. It returns false if all announcements were complete.
func (in *interests) announceStep() (more bool) {
	// The step ends when it catches up with a stream that is further ahead, so that both share the remaining steps.
	first, until := buckets, buckets
	for _, stream := range in.fleet.streams {
		first = min(first, stream.nextBucket)
	}
	for _, stream := range in.fleet.streams {
		if stream.nextBucket > first {
			until = min(until, stream.nextBucket)
		}
	}
	if first == buckets {
		in.earlierViews = nil
		return false
	}

	steps := map[string]*meshv1.Interest{}
	for id, stream := range in.fleet.streams {
		if stream.nextBucket == first {
			steps[id] = &meshv1.Interest{View: in.fleet.adopted.hash}
		}
	}

	next := first
	visited := 0
	for next < until && visited < stepTopics {
		for _, topic := range in.topics.buckets[next] {
			in.addToSteps(topic, steps)
			visited++
		}
		next++
	}

	for id, step := range steps {
		in.sendAnnouncement(in.fleet.streams[id], step, next)
	}
	return true
}

// appendOwners appends the owner of a topic to ids, and then its other owners in the earlier views.
func (in *interests) appendOwners(ids []string, topic string) []string {
	ids = append(ids, in.fleet.adopted.ring.Owner(topic))
	for _, view := range in.earlierViews {
		if id := view.Owner(topic); !slices.Contains(ids, id) {
			ids = append(ids, id)
		}
	}
	return ids
}

// addToSteps adds a topic to the steps of the routers that must learn of it. A topic whose joins wait
// is always added, because the acknowledgement under this view confirms them.
func (in *interests) addToSteps(topic string, steps map[string]*meshv1.Interest) {
	var scratch [4]string
	ids := in.appendOwners(scratch[:0], topic)
	owner, earlier := ids[0], ids[1:]

	if step := steps[owner]; step != nil {
		ownerMayLackIt := len(earlier) > 0 || !in.fleet.streams[owner].incremental
		if ownerMayLackIt || in.pending[topic] != nil {
			step.Add = append(step.Add, topic)
		}
	}

	// An announcement that is not incremental begins with a reset, so it has nothing to remove.
	for _, id := range earlier {
		if step := steps[id]; step != nil && in.fleet.streams[id].incremental {
			step.Remove = append(step.Remove, topic)
		}
	}
}

// sendAnnouncement sends one step of an announcement, which covers the buckets up to, but not including, next.
func (in *interests) sendAnnouncement(stream *routerStream, step *meshv1.Interest, next int) {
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
		for _, m := range in.fleet.adopted.ring.Members() {
			step.Routers = append(step.Routers, m.ID)
		}
	}

	added := step.GetAdd()
	seq := stream.sendStep(step)
	for _, topic := range added {
		if join := in.pending[topic]; join != nil {
			stream.waiting = append(stream.waiting, sentJoin{seq, topic, join})
		}
	}
	if next == buckets {
		stream.announcedStep = seq
	}
}
