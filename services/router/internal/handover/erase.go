package handover

import (
	"bytes"
	"cmp"
	"maps"
	"slices"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/skein-mesh/skein/pkg/channel"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
	routerv1 "github.com/skein-mesh/skein/proto/gen/skein/router/v1"
)

// A backlog removes erased messages in two steps. It first marks them by setting item.erased, and the stream that is
// open still sends them. When another stream attaches or the session moves, [backlog.replaceErased] replaces the last
// marked message of each topic with a notice, and the others with heartbeats, so that all responses keep their numbers.

// errErased ends a stream, but not its session.
var errErased = status.Error(codes.Aborted, "a history was cleared before its messages were sent: subscribe again")

// ErasureNotice returns the response that takes the place of a topic's erased messages up to a cursor. resumes says
// whether the request has a cursor for the topic. Otherwise Resumed is not safe: clients add its topic to
// their next request, which then does not match their token. See confirm.go for when a stream may pass on a notice.
func ErasureNotice(topic, cursor string, resumes bool) *routerv1.SubscribeResponse {
	if resumes {
		return resumed(topic, cursor, false)
	}
	return &routerv1.SubscribeResponse{Kind: &routerv1.SubscribeResponse_Erased{Erased: &routerv1.Erased{Topic: topic}}}
}

// Erase keeps new streams from receiving the messages of a topic up to head. Other responses take their places, so all
// tokens stay valid. An open stream still receives them, and notices nothing.
func (s *Sessions) Erase(topic string, head channel.Position) {
	e := s.erasures.add(topic, head) // first, so that no message enters a backlog unnoticed after its search
	defer s.erasures.finish(topic, e)

	s.mu.Lock()
	sessions := slices.Collect(maps.Values(s.byID))
	s.mu.Unlock()

	for _, se := range sessions {
		if se.receives(topic) {
			se.backlog.erase(topic, e.head)
		}
	}
}

// receives reports whether the backlog of the session can have messages of a topic.
func (se *session) receives(topic string) bool {
	for _, t := range se.request.GetTopics() {
		prefix, isPrefix := strings.CutSuffix(t.GetPattern(), "*")
		if t.GetPattern() == topic || (isPrefix && strings.HasPrefix(topic, prefix)) {
			return true
		}
	}
	return false
}

// erase marks the erased messages that the backlog has already.
func (b *backlog) erase(topic string, head channel.Position) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.markErased(topic, head)
}

func (b *backlog) markErased(topic string, head channel.Position) {
	name := []byte(topic)
	for i, it := range b.items {
		mayMatch := !it.erased && bytes.Contains(it.encoded, name) // this saves most of the decoding
		if mayMatch && isErased(it.decoded().GetMessage(), topic, head) {
			b.items[i].erased = true
		}
	}
}

// isErased reports whether m is from the history of a topic, and does not follow head. m may be nil.
func isErased(m *routerv1.Message, topic string, head channel.Position) bool {
	at, inHistory := channel.ParsePosition(m.GetCursor())
	follows := at.Epoch == head.Epoch && at.Offset > head.Offset
	return m.GetTopic() == topic && inHistory && !follows
}

// screen returns the item to add for a response. That is usually the given item, but an erased message is marked, or
// replaced with a notice or a heartbeat. The caller holds mu.
func (b *backlog) screen(r *routerv1.SubscribeResponse, it item) item {
	if b.isReported(r) { // it would follow the notice that stands for it, and each notice makes a backend refetch
		return standIn(heartbeat())
	}

	first, latest, erased := b.erasures.find(r.GetMessage())
	if !erased {
		return it
	}

	// Erase may not have reached this backlog yet. An earlier message without a mark would then precede the notice.
	mayLackMarks := !latest.finished && b.searched != latest.number
	if mayLackMarks {
		b.markErased(topicOf(r), latest.head)
		b.searched = latest.number
	}

	if first.number > b.readerSince { // the stream was open before the erasure
		it.erased = true
		return it
	}
	return b.report(topicOf(r), latest)
}

// isReported reports whether an earlier notice includes a message, or the loss that a Resumed reports.
func (b *backlog) isReported(r *routerv1.SubscribeResponse) bool {
	e, found := b.reported[topicOf(r)]
	return found && e.includes(cmp.Or(r.GetMessage().GetCursor(), r.GetResumed().GetCursor()))
}

// skipReported advances the positions of a source past the messages that a notice includes. The next router would
// deliver them after that notice if it had not heard of their erasure yet.
func (c contents) skipReported(positions []*meshv1.TopicPosition) {
	for _, p := range positions {
		head := c.reported[p.GetTopic()].head
		if head.Epoch == p.GetEpoch() {
			p.Offset = max(p.GetOffset(), head.Offset)
		}
	}
}

// report returns a notice for all messages of an erasure, including those that the backlog does not have yet.
func (b *backlog) report(topic string, e erasure) item {
	b.reported[topic] = e
	b.advance(topic, e.head.String())
	return b.notice(topic, e.head.String())
}

// replaceErased removes the marked messages for good, and leaves each topic at most one response Resumed or Erased.
// That is its last one, or a notice in the place of its last marked message, so that every token from before the
// loss leads to it. The caller holds mu.
func (b *backlog) replaceErased() {
	maps.DeleteFunc(b.reported, func(_ string, e erasure) bool { return e.expired() })

	noticeFollows := map[string]bool{}
	for i, it := range slices.Backward(b.items) {
		if !it.erased && !it.loss && !it.resumed {
			continue
		}

		r := it.decoded()
		topic := topicOf(r)
		if noticeFollows[topic] {
			b.replace(i, standIn(heartbeat()))
		} else if it.erased {
			b.replaceWithNotice(i, r.GetMessage())
		}
		noticeFollows[topic] = true
	}
	b.count()
}

func (b *backlog) replaceWithNotice(i int, m *routerv1.Message) {
	// A backend that has the message never comes to the notice, so it needs another one for any later message.
	neverSent := i >= b.next && b.items[i].sentAt.IsZero()

	// While Erase still searches the backlogs, later messages of that erasure may follow without a mark.
	_, latest, found := b.erasures.find(m)
	if found && latest.finished && neverSent {
		b.replace(i, b.report(m.GetTopic(), latest))
	} else {
		b.replace(i, b.notice(m.GetTopic(), m.GetCursor()))
	}
}

// replace gives the number of a response to another one.
func (b *backlog) replace(i int, with item) {
	growth := with.bytes() - b.items[i].bytes()
	if i < b.next {
		b.sentBytes += growth
	} else {
		b.unsentBytes += growth
	}

	with.sentAt = b.items[i].sentAt
	b.items[i] = with
}

func (b *backlog) notice(topic, cursor string) item {
	_, resumes := b.cursors[topic]
	return standIn(ErasureNotice(topic, cursor, resumes))
}

// standIn returns the item of a response that this package has made.
func standIn(r *routerv1.SubscribeResponse) item {
	it, _ := newItem(r) // its texts were encoded before
	return it
}

// topicOf returns the topic of a response, or "" if it has none.
func topicOf(r *routerv1.SubscribeResponse) string {
	return cmp.Or(r.GetMessage().GetTopic(), r.GetResumed().GetTopic(), r.GetErased().GetTopic())
}
