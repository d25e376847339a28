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

var errErased = status.Error(codes.Aborted, "a history was cleared before its messages were sent: subscribe again")

// Erase keeps new streams from receiving the messages of a topic up to head: a token from before such a message does
// not continue its session. Open streams are not interrupted, because they would lose the messages of other topics.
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

// erase finds the last erased message that the backlog has already.
func (b *backlog) erase(topic string, head channel.Position) {
	b.mu.Lock()
	defer b.mu.Unlock()

	name := []byte(topic)
	for i, it := range slices.Backward(b.items) {
		if bytes.Contains(it.encoded, name) && it.isErased(topic, head) { // the first test saves most of the decoding
			b.erased = max(b.erased, b.forgotten+uint64(i)+1) //nolint:gosec // an index
			return
		}
	}
}

// isErased reports whether a response is a message from the history of a topic that does not follow head.
func (it item) isErased(topic string, head channel.Position) bool {
	var r routerv1.SubscribeResponse
	_ = proto.Unmarshal(it.encoded, &r) // this process has encoded it

	at, inHistory := channel.ParsePosition(r.GetMessage().GetCursor())
	follows := at.Epoch == head.Epoch && at.Offset > head.Offset
	return r.GetMessage().GetTopic() == topic && inHistory && !follows
}

// noteErased checks the response that is added next. It fails if that was erased before the reader attached. The
// caller holds mu.
func (b *backlog) noteErased(r *routerv1.SubscribeResponse) error {
	number := b.erasures.find(r.GetMessage())
	if number == 0 {
		return nil
	}
	if number <= b.readerSince {
		return errErased
	}
	b.erased = b.forgotten + uint64(len(b.items)) + 1
	return nil
}

// keepsErased reports whether the first response was sent, and no token leads to it any more. The caller holds mu.
func (b *backlog) keepsErased() bool { return b.sent > 0 && b.forgotten < b.erased }
