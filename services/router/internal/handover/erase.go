package handover

import (
	"bytes"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/skein-mesh/skein/pkg/channel"
	routerv1 "github.com/skein-mesh/skein/proto/gen/skein/router/v1"
)

// erasureTime is how long a router expects erased messages. They can wait in the queue of a source while its session
// has no stream, and they can arrive with a session that is moving.
const erasureTime = 2 * HoldTime

// errErased ends a stream, but not its session.
var errErased = status.Error(codes.Aborted, "a history was cleared before its messages were sent: subscribe again")

// ErasureNotice returns the response that takes the place of a topic's erased messages up to a cursor. resumes says
// whether the request has a cursor for the topic. Otherwise Resumed is not safe: released clients add its topic to
// their next request, which then does not match their token.
func ErasureNotice(topic, cursor string, resumes bool) *routerv1.SubscribeResponse {
	if resumes {
		gap := &routerv1.Resumed{Topic: topic, Cursor: cursor}
		return &routerv1.SubscribeResponse{Kind: &routerv1.SubscribeResponse_Resumed{Resumed: gap}}
	}
	return &routerv1.SubscribeResponse{Kind: &routerv1.SubscribeResponse_Erased{Erased: &routerv1.Erased{Topic: topic}}}
}

// Erase keeps new streams from receiving the messages of a topic up to head. Other responses take their places, so all
// tokens stay valid. An open stream still receives them, and notices nothing.
func (s *Sessions) Erase(topic string, head channel.Position) {
	s.erasures.add(topic, head) // first, so that no message enters a backlog unnoticed after its search

	s.mu.Lock()
	sessions := slices.Collect(maps.Values(s.byID))
	s.mu.Unlock()

	for _, se := range sessions {
		se.backlog.erase(topic, head)
	}
}

// erasures has the histories that were cleared lately. The zero value is ready for use.
type erasures struct {
	count atomic.Uint64 // since the start

	mu      sync.RWMutex // guards the fields below
	byTopic map[string]erasure
	swept   time.Time // when the expired ones were last removed
}

type erasure struct {
	number uint64 // begins at 1
	head   channel.Position
	at     time.Time
}

func (e erasure) expired() bool { return time.Since(e.at) >= erasureTime }

func (es *erasures) add(topic string, head channel.Position) {
	es.mu.Lock()
	defer es.mu.Unlock()

	if es.byTopic == nil {
		es.byTopic = map[string]erasure{}
	}
	if time.Since(es.swept) >= erasureTime {
		maps.DeleteFunc(es.byTopic, func(_ string, e erasure) bool { return e.expired() })
		es.swept = time.Now()
	}

	earlier := es.byTopic[topic].head
	if earlier.Epoch == head.Epoch { // concurrent calls arrive in any order
		head.Offset = max(head.Offset, earlier.Offset)
	}
	es.byTopic[topic] = erasure{number: es.count.Add(1), head: head, at: time.Now()}
}

// total returns the number of the latest erasure. es may be nil.
func (es *erasures) total() uint64 {
	if es == nil {
		return 0
	}
	return es.count.Load()
}

// find returns the number of the erasure that has removed a message, or 0. Both es and m may be nil.
func (es *erasures) find(m *routerv1.Message) uint64 {
	if es.total() == 0 {
		return 0
	}

	es.mu.RLock()
	e, found := es.byTopic[m.GetTopic()]
	es.mu.RUnlock()
	if !found || e.expired() {
		return 0
	}

	at, _ := channel.ParsePosition(m.GetCursor())
	if at.Epoch != e.head.Epoch || at.Offset > e.head.Offset {
		return 0
	}
	return e.number
}

// erase marks the erased messages that the backlog has already.
func (b *backlog) erase(topic string, head channel.Position) {
	b.mu.Lock()
	defer b.mu.Unlock()

	name := []byte(topic)
	for i, it := range b.items {
		mayMatch := !it.erased && bytes.Contains(it.encoded, name) // this saves most of the decoding
		if mayMatch && isErased(it.message(), topic, head) {
			b.items[i].erased = true
		}
	}
}

// message returns nil for another kind of response.
func (it item) message() *routerv1.Message {
	var r routerv1.SubscribeResponse
	_ = proto.Unmarshal(it.encoded, &r) // this process has encoded it
	return r.GetMessage()
}

// isErased reports whether m is from the history of a topic, and does not follow head. m may be nil.
func isErased(m *routerv1.Message, topic string, head channel.Position) bool {
	at, inHistory := channel.ParsePosition(m.GetCursor())
	follows := at.Epoch == head.Epoch && at.Offset > head.Offset
	return m.GetTopic() == topic && inHistory && !follows
}

// screen returns the item to add for a response, whose message m may be nil. The caller holds mu.
func (b *backlog) screen(m *routerv1.Message, it item) item {
	number := b.erasures.find(m)
	erasedBeforeReader := number != 0 && number <= b.readerSince
	if !erasedBeforeReader {
		it.erased = number != 0
		return it
	}

	standIn := b.standIn(m, number == b.reported)
	b.reported = number
	return standIn
}

// replaceErased removes the marked messages for good. The notice takes the place of each topic's last one, so that
// every token from before that message leads to it. The caller holds mu.
func (b *backlog) replaceErased() {
	reported := map[string]bool{}
	for i, it := range slices.Backward(b.items) {
		if !it.erased {
			continue
		}
		m := it.message()
		b.items[i] = b.standIn(m, reported[m.GetTopic()])
		b.items[i].sentAt = it.sentAt
		reported[m.GetTopic()] = true

		growth := b.items[i].bytes() - it.bytes()
		if i < b.sent {
			b.kept += growth
		} else {
			b.unsent += growth
		}
	}
	b.count()
}

// standIn returns the response that takes the number of an erased message. Each notice makes a backend refetch, so
// it is only a heartbeat if another response reports the erasure.
func (b *backlog) standIn(m *routerv1.Message, reported bool) item {
	r := heartbeat()
	if !reported {
		resumes := patterns(b.request)[m.GetTopic()]
		r = ErasureNotice(m.GetTopic(), m.GetCursor(), resumes)
	}
	encoded, _ := proto.Marshal(r) // its texts were encoded before
	return item{encoded: encoded, loss: r.GetErased() != nil}
}

// announceLosses reports whether the reader will come to a response Erased, and lets it take those that are queued.
// Its confirmation must then say that messages are lost, because many backends check nothing else.
func (b *backlog) announceLosses(reader int) (found bool) {
	b.mu.Lock()
	defer b.mu.Unlock()

	if b.reader == reader {
		b.announced = b.forgotten + uint64(len(b.items))
	}
	return slices.ContainsFunc(b.items[b.sent:], func(it item) bool { return it.loss })
}

// unannouncedLoss reports whether the next response needs another confirmation first. The caller holds mu.
func (b *backlog) unannouncedLoss() bool {
	return b.items[b.sent].loss && b.forgotten+uint64(b.sent) >= b.announced //nolint:gosec // an index
}

// afterLosses forgets the responses up to the last Erased, for a router that would pass it on unannounced. That router
// then cannot continue from an earlier token, and tells the backend so.
func (c contents) afterLosses() contents {
	for i, it := range slices.Backward(c.items) {
		if it.loss {
			forgotten := c.forgotten + uint64(i) + 1 //nolint:gosec // an index
			return contents{c.items[i+1:], forgotten, max(c.sent, forgotten)}
		}
	}
	return c
}
