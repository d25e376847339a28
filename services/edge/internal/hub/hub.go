// Package hub delivers the broadcasts of routers to the sockets of one edge. It stores
// the subscribers of each topic, and the joins that wait for a router.
//
// The first subscriber of a topic makes the hub subscribe to the topic at its router
// ([Interest]). Subscribers wait until the router confirms this. The hub unsubscribes
// [UnsubscribeDelay] after the last subscriber has left, so that a quick rejoin causes no
// traffic.
//
// Broadcasts are delivered while the lock of a shard of topics is held. So there is no
// delivery after [Hub.Leave], or during [Hub.BetweenDeliveries]. Only this package calls
// other packages while it holds a lock. The called functions may only add messages to a
// queue.
//
// The hub releases that lock after each step of about a thousand subscribers. Longer work waits in the
// backlog of its topic (backlog.go), so the caller of [Hub.Deliver] goes on with other topics.
package hub

import (
	"fmt"
	"hash/maphash"
	"slices"
	"sync"
	"time"

	"go.opentelemetry.io/otel/metric"

	"github.com/skein-mesh/skein/internal/ordered"
	"github.com/skein-mesh/skein/pkg/channel"
)

// Interest subscribes this edge to topics. Each Subscribe is followed by exactly one
// [Hub.Confirm] for the topic, and later by one Unsubscribe.
//
// Both methods are called while a lock of the hub is held, so they must not block. In
// particular, they must not take a lock that is held during calls of the hub.
type Interest interface {
	Subscribe(topic string)
	Unsubscribe(topic string)
}

// Subscriber is one channel of one socket. It must embed a [Subscription].
//
// Its methods can be called by any goroutine. Deliver, Missed and Failed are called while a lock
// of the hub is held: they may only add frames to a send queue, and must not call the hub,
// except for [Hub.Later].
type Subscriber interface {
	// Subscribed is the result of [Hub.Join]. It is called once, without a lock. If err
	// is nil, Deliver receives every broadcast of the topic from now on, and may have
	// received some before. Otherwise, the subscriber is not in the topic. Subscribed is
	// also called if the subscriber has left in the meantime.
	Subscribed(err error)
	// Deliver receives a broadcast. m is only valid during the call.
	Deliver(m *Message)
	// Failed reports that the connection to the topic's router is lost, or that broadcasts
	// are missing. There are no further calls. The subscriber must still call [Hub.Leave].
	Failed()
	// Missed reports that broadcasts may be missing, but that the subscriber stays in the topic. It is called only
	// if Resumes is not set, and can be called after the subscriber has left.
	Missed()
	// Excludes reports whether b is not for this subscriber. It is called like Deliver, but only if b excludes a
	// connection or a user.
	Excludes(b *channel.Broadcast) bool
	// Excluded reports that the next broadcast is not for this subscriber. It is called only
	// if Resumes is set, and like Deliver.
	Excluded(at channel.Position)
	// Reached reports the position after which the deliveries begin. It is called like Excluded.
	Reached(at channel.Position)

	subscription() *Subscription
}

// Subscription is the state of a subscriber in its topic.
type Subscription struct {
	// Resumes is set if the subscriber must not miss a broadcast without knowing it.
	Resumes bool
	// AwaitsHistory is set if the subscriber would resume, but the owner of the topic had no history.
	// It fails when the history begins, so that its client joins again and gets a cursor.
	AwaitsHistory bool

	// The mutex of the shard guards the fields below.

	// warningDue is set while a call of Missed waits for its turn.
	warningDue bool
	// index is the place in the topic's members, starting at 1. It is 0 while the subscriber is in no topic.
	index int32
	// nextPass is the number of the next [pass] that visits the subscriber.
	nextPass uint32
}

func (s *Subscription) subscription() *Subscription { return s } //nolint:unused // implements Subscriber for types that embed a Subscription

const shardCount = 64

// Hub distributes broadcasts on one edge. All methods may be called concurrently.
type Hub struct {
	// AwaitWriters slows the backlogs down while the edge cannot write as fast. It may be nil. Set it before the first
	// delivery.
	AwaitWriters func()
	// SendQueueBytes returns the size above which a client's send queue overflows at the moment. It may be nil. Set it
	// before the first delivery.
	SendQueueBytes func() int

	interest  Interest
	histories Histories
	seed      maphash.Seed
	startTime time.Time
	shards    [shardCount]shard
	counts    counts
	later     later
	failTurns failTurns
	vacated   chan struct{} // wakes Run
}

type shard struct {
	mu     sync.RWMutex // guards the fields below, and the topics in them
	topics map[string]*topic
	names  ordered.Keys // of topics
	vacant []vacancy    // topics without members, oldest first

	failed     map[string]map[Subscriber]struct{} // by topic; see [shard.keepFailed]
	backlogged map[*topic]struct{}                // the topics with a backlog
}

// topic exists while the edge is subscribed to it. It is in one of three states:
//
//   - It is unconfirmed until the router responds. Its members wait, and only [Hub.Confirm] can remove it.
//   - It is in use while it is confirmed and has members.
//   - It is vacant while it is confirmed and has none. It is removed after [UnsubscribeDelay], unless one joins.
//
// The index in the [Subscription] of each member is its place in members.
type topic struct {
	name      string
	members   []Subscriber // joined if confirmed, otherwise waiting
	confirmed bool
	passes    uint32        // the number of the next [pass]
	backlog   *backlog      // nil while no work waits
	feed      *feed         // nil if the topic has no history, or before its first position
	lastEpoch uint64        // of the feed that a failed read has ended; otherwise 0
	vacant    time.Duration // time when the last member left
}

// New returns the hub of an edge. It unsubscribes from topics only while [Hub.Run] runs.
func New(interest Interest, histories Histories, meter metric.Meter) (*Hub, error) {
	h := &Hub{interest: interest, histories: histories, seed: maphash.MakeSeed(), startTime: time.Now()}
	h.vacated = make(chan struct{}, 1)
	for i := range h.shards {
		h.shards[i].topics = make(map[string]*topic)
		h.shards[i].backlogged = make(map[*topic]struct{})
	}
	if err := h.observe(meter); err != nil {
		return nil, fmt.Errorf("hub metrics: %w", err)
	}
	return h, nil
}

func (h *Hub) shard(topic string) *shard {
	return &h.shards[maphash.String(h.seed, topic)%shardCount]
}

// Name returns topic as the string that the hub already has, so that all subscribers of a
// topic share its memory.
func (h *Hub) Name(topic string) string {
	sh := h.shard(topic)
	sh.mu.RLock()
	defer sh.mu.RUnlock()
	if t := sh.topics[topic]; t != nil {
		return t.name
	}
	return topic
}

// Join adds s to a topic, and calls its Subscribed method: before Join returns, unless a
// router must confirm the topic first.
func (h *Hub) Join(name string, s Subscriber) {
	confirmed := h.add(name, s)
	if confirmed {
		s.Subscribed(nil)
	}
}

// add reports whether the topic is confirmed.
func (h *Hub) add(name string, s Subscriber) bool {
	sh := h.shard(name)
	sh.mu.Lock()
	defer sh.mu.Unlock()

	t := sh.topics[name]
	if t == nil {
		t = &topic{name: name}
		sh.topics[name] = t
		sh.names.Add(name)
		h.counts.topics.Add(1)
		h.interest.Subscribe(name)
	}

	t.add(s)
	h.counts.members.Add(1)
	return t.confirmed
}

// Replace replaces the subscriber old by s without missing or repeating a broadcast. old
// must have been subscribed. Subscribed is not called. If old is not in the topic any
// more, Replace returns false and changes nothing.
func (h *Hub) Replace(name string, old, s Subscriber) bool {
	sh := h.shard(name)
	sh.mu.Lock()
	defer sh.mu.Unlock()

	if old.subscription().index == 0 {
		return false
	}
	sh.topics[name].replace(old, s)
	return true
}

// Leave removes s from a topic, also while it waits for the confirmation. It returns
// false if s was not there. Otherwise it calls last, which may be nil, after all
// deliveries to s. last may only add frames to a send queue. There is no delivery to s
// afterwards.
func (h *Hub) Leave(name string, s Subscriber, last func()) bool {
	sh := h.shard(name)
	sh.mu.Lock()
	defer sh.mu.Unlock()

	if s.subscription().index == 0 {
		sh.forgetFailed(name, s)
		return false
	}

	h.remove(sh, sh.topics[name], s)
	if last != nil {
		last()
	}
	return true
}

// IfSubscribed calls do if s is in the topic. s stays in the topic during the call, so
// the frames of do are sent before those that end the channel. do may only add frames to
// a send queue.
func (h *Hub) IfSubscribed(name string, s Subscriber, do func()) bool {
	sh := h.shard(name)
	sh.mu.RLock()
	defer sh.mu.RUnlock()
	if s.subscription().index == 0 {
		return false
	}
	do()
	return true
}

// BetweenDeliveries calls do if s is in the topic. No broadcast of the topic is delivered
// during the call. do may only add frames to a send queue.
func (h *Hub) BetweenDeliveries(name string, s Subscriber, do func()) bool {
	sh := h.shard(name)
	sh.mu.Lock()
	defer sh.mu.Unlock()
	if s.subscription().index == 0 {
		return false
	}
	do()
	return true
}

// Confirm is the response to Subscribe of [Interest]. If err is nil, the edge receives
// the broadcasts of the topic from now on. Otherwise, the waiting joins fail. It does
// nothing if the topic is not waiting.
func (h *Hub) Confirm(name string, err error) {
	waiting := h.confirm(name, err)
	if len(waiting) > stepSize {
		go completeJoins(waiting, err)
	} else {
		completeJoins(waiting, err)
	}
}

func completeJoins(waiting []Subscriber, err error) {
	for _, s := range waiting {
		s.Subscribed(err)
	}
}

// confirm returns the subscribers that were waiting.
func (h *Hub) confirm(name string, err error) []Subscriber {
	sh := h.shard(name)
	sh.mu.Lock()
	defer sh.mu.Unlock()

	t := sh.topics[name]
	if t == nil || t.confirmed {
		return nil
	}

	waiting := slices.Clone(t.members)
	if err != nil {
		h.drop(sh, t)
		return waiting
	}

	t.confirmed = true
	if len(waiting) == 0 {
		h.vacate(sh, t)
	}
	return waiting
}

// drop removes a topic with its subscribers.
func (h *Hub) drop(sh *shard, t *topic) {
	for _, s := range t.members {
		s.subscription().index = 0
	}
	h.counts.members.Add(-int64(len(t.members)))
	t.members = nil

	h.forget(sh, t)
}

// remove takes a subscriber out of its topic.
func (h *Hub) remove(sh *shard, t *topic, s Subscriber) {
	t.remove(s)
	h.counts.members.Add(-1)
	if len(t.members) == 0 {
		h.vacate(sh, t)
	}
}

func (h *Hub) forget(sh *shard, t *topic) {
	delete(sh.topics, t.name)
	sh.names.Remove(t.name)
	h.counts.topics.Add(-1)
	h.interest.Unsubscribe(t.name)
}
