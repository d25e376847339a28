package uplink

import (
	"sort"
	"time"

	"github.com/skein-mesh/skein/pkg/channel"
	"github.com/skein-mesh/skein/pkg/ring"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
)

// interests registers the topics of this edge with their owners, and confirms the joins that wait for that.
// announce.go registers them again after a new stream or view. The invariants are:
//   - Every topic in pending is also in topics.
//   - A join leaves pending once: with a result, or because its topic is removed.
//   - After its queued steps, a router has only topics that it owns in the adopted view, or in one of earlierViews.
type interests struct {
	clock *clock
	fleet *fleet

	topics       topicSet                // topics with subscribers on this edge
	pending      map[string]*pendingJoin // topics whose joins are not confirmed yet
	earlierViews []ring.Ring             // the views before the adopted one, until all announcements are complete
}

func newInterests(clock *clock, fleet *fleet) *interests {
	return &interests{clock: clock, fleet: fleet, topics: newTopicSet(), pending: map[string]*pendingJoin{}}
}

// pendingJoin is a topic whose first subscribers wait for a confirmation by its owner.
type pendingJoin struct {
	since time.Time
	acked time.Time // when the owner received it under another view; zero if it did not
}

// viewTimedOut reports whether the join has waited long enough for the owner to reach the edge's view.
func (j *pendingJoin) viewTimedOut(now time.Time) bool {
	return !j.acked.IsZero() && now.Sub(j.acked) >= ViewTimeout
}

// sentJoin is a topic whose joins are confirmed when the router acknowledges an interest
// step.
type sentJoin struct {
	seq   uint64
	topic string
	join  *pendingJoin
}

// subscribe registers a topic with its owner. The result is among the [effects] of a later call.
func (in *interests) subscribe(topic string) {
	join := &pendingJoin{since: in.clock.now}
	in.topics.add(topic)
	in.pending[topic] = join

	stream := in.fleet.streams[in.fleet.adopted.ring.Owner(topic)]
	if stream == nil {
		// The announcement on the owner's next stream will include the topic.
		return
	}
	seq := stream.sendStep(&meshv1.Interest{View: in.fleet.adopted.hash, Add: []string{topic}})
	stream.waiting = append(stream.waiting, sentJoin{seq, topic, join})
}

// unsubscribe removes the interest in a topic.
func (in *interests) unsubscribe(topic string) {
	if !in.topics.remove(topic) {
		return
	}
	delete(in.pending, topic)

	// An earlier owner may still have the topic, and a running announcement will not visit it any more.
	var scratch [4]string
	for _, id := range in.appendOwners(scratch[:0], topic) {
		if stream := in.fleet.streams[id]; stream != nil {
			stream.sendStep(&meshv1.Interest{View: in.fleet.adopted.hash, Remove: []string{topic}})
		}
	}
}

// confirmJoins confirms the joins that the stream's router has acknowledged. A router with another view may not
// consider itself the owner, so a join first waits up to [ViewTimeout] for the views to agree.
func (in *interests) confirmJoins(stream *routerStream, fx *effects) {
	sameView := stream.ackedView == in.fleet.adopted.hash
	n := sort.Search(len(stream.waiting), func(i int) bool { return stream.waiting[i].seq > stream.ackedStep })
	acked := stream.waiting[:n]

	kept := acked[:0]
	for _, sent := range acked {
		switch {
		case in.pending[sent.topic] != sent.join: // removed or timed out since then
		case sameView || sent.join.viewTimedOut(in.clock.now):
			delete(in.pending, sent.topic)
			fx.confirm(sent.topic, nil)
		default:
			if sent.join.acked.IsZero() {
				sent.join.acked = in.clock.now
			}
			kept = append(kept, sent)
		}
	}

	// The later joins stay in place, so that an acknowledgement costs only what it covers.
	removed := n - len(kept)
	copy(acked[removed:], kept)
	clear(acked[:removed])
	stream.waiting = stream.waiting[removed:]
}

// tick confirms the joins that have waited long enough for the same view, and fails those without an owner.
func (in *interests) tick(fx *effects) {
	for _, stream := range in.fleet.streams {
		in.confirmJoins(stream, fx)
	}

	for topic, join := range in.pending {
		if in.clock.timedOut(join.since) {
			in.unsubscribe(topic)
			fx.confirm(topic, channel.ErrUnavailable)
		}
	}
}

// hasConfirmedTopics reports whether a client can have missed anything. Joins that still wait have not.
func (in *interests) hasConfirmedTopics() bool { return in.topics.count > len(in.pending) }
