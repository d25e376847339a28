package handover

import (
	"maps"
	"slices"

	"github.com/skein-mesh/skein/pkg/channel"
	routerv1 "github.com/skein-mesh/skein/proto/gen/skein/router/v1"
)

// Backends check either the confirmation of a stream, or the responses Resumed that follow it. So each stream keeps
// two promises:
//
//   - After a confirmation with continued true, it reports no loss.
//   - After one with continued false, each topic with a cursor gets exactly one Resumed, before its messages. That also
//     holds if the session continues, and has only lost erased messages.
//
// A stream that comes to any other loss ends with errErased, and the next confirmation announces that loss.

// confirmation is the beginning of a stream: the content of Subscribed, and the responses that directly follow it.
type confirmation struct {
	continued bool
	resumed   []*routerv1.SubscribeResponse // for the topics with a cursor that would get no Resumed, or a late one
	awaited   map[string]bool               // the other topics with a cursor, whose Resumed the backlog will send
}

// confirm announces the losses that a reader will come to. continues is false for a new session.
func (b *backlog) confirm(reader int, continues bool) confirmation {
	b.mu.Lock()
	defer b.mu.Unlock()

	isCurrent := b.reader == reader
	if isCurrent {
		b.replaceErased() // the writer may have added a notice since the reader attached
	}

	ahead := b.items[b.next:]
	if continues && !slices.ContainsFunc(ahead, item.isLoss) {
		return confirmation{continued: true}
	}

	var c confirmation
	c.resumed, c.awaited = resumeCursors(b.cursors, ahead)

	anticipated := map[string]string{}
	for _, r := range lateResumed(ahead) {
		c.resumed = append(c.resumed, r)
		delete(c.awaited, topicOf(r))
		anticipated[topicOf(r)] = r.GetResumed().GetCursor()
	}

	if isCurrent {
		b.announced = b.forgotten + uint64(len(b.items))
		b.anticipated = anticipated
	}
	return c
}

// lateResumed returns the responses Resumed that follow a message of their topic, which would break the second promise.
// Such a Resumed is a notice, and the message has outlived the erasure because it skips the history. The confirmation
// sends a copy, and the notice keeps its place, because every token before it has to lead to it.
func lateResumed(items []item) (late []*routerv1.SubscribeResponse) {
	hasMessage := map[string]bool{}
	for _, it := range items {
		r := it.decoded()
		if r.GetMessage() != nil {
			hasMessage[topicOf(r)] = true
		}
		if it.resumed && hasMessage[topicOf(r)] {
			late = append(late, r)
		}
	}
	return late
}

// skipAnticipated reports whether an item is a Resumed that was already sent with the confirmation. It reports each
// one only once. The caller holds mu.
func (b *backlog) skipAnticipated(it item) bool {
	if !it.resumed {
		return false
	}

	r := it.decoded().GetResumed()
	cursor, found := b.anticipated[r.GetTopic()]
	delete(b.anticipated, r.GetTopic())
	return found && cursor == r.GetCursor()
}

// resumeCursors makes a response Resumed for each topic with a cursor, with its position before the items. It leaves
// out the awaited topics, whose Resumed is among the items or will follow them. last has the positions after the items.
func resumeCursors(last map[string]string, items []item) (made []*routerv1.SubscribeResponse, awaited map[string]bool) {
	if len(last) == 0 {
		return nil, nil
	}

	before := maps.Clone(last)
	awaited = map[string]bool{}
	for _, it := range slices.Backward(items) {
		r := it.decoded()
		topic := topicOf(r)
		at, inHistory := channel.ParsePosition(r.GetMessage().GetCursor())
		switch {
		case it.resumed:
			awaited[topic] = true
		case inHistory && before[topic] != "":
			at.Offset-- // the position just before this message; the earliest message of the topic is visited last
			before[topic] = at.String()
		}
	}

	for _, topic := range slices.Sorted(maps.Keys(before)) {
		if before[topic] == "" {
			awaited[topic] = true
		}
		if !awaited[topic] {
			made = append(made, resumed(topic, before[topic], true))
		}
	}
	return made, awaited
}

// follow advances the cursor of the topic of a response that is about to be added. The caller holds mu.
func (b *backlog) follow(r *routerv1.SubscribeResponse) {
	if len(b.cursors) == 0 {
		return
	}

	topic := topicOf(r)
	last, hasCursor := b.cursors[topic]
	switch {
	case !hasCursor:
	case r.GetMessage().GetCursor() != "":
		b.advance(topic, r.GetMessage().GetCursor())
	case r.GetResumed() != nil:
		b.advance(topic, r.GetResumed().GetCursor())

		// A topic that already has a position gets a further Resumed only as a notice: the source has learned of an
		// erasure, perhaps before Erase is called. Marking the messages keeps them from preceding it on a new stream.
		if last != "" {
			head, _ := channel.ParsePosition(r.GetResumed().GetCursor())
			b.markErased(topic, head)
		}
	}
}

// advance moves the cursor of a topic that has one. It never moves back, although a notice can be ahead of the erased
// messages that the source still delivers. The caller holds mu.
func (b *backlog) advance(topic, cursor string) {
	current, hasCursor := b.cursors[topic]
	from, _ := channel.ParsePosition(current)
	to, _ := channel.ParsePosition(cursor)
	isBehind := to.Epoch == from.Epoch && to.Offset < from.Offset
	if hasCursor && !isBehind {
		b.cursors[topic] = cursor
	}
}

// admit reports whether the next response keeps the promises of a stream, and removes its topic from those whose
// Resumed the stream awaits. The caller holds mu.
func (b *backlog) admit(awaited map[string]bool) bool {
	it := b.items[b.next]
	if !it.resumed {
		announced := b.forgotten+uint64(b.next) < b.announced //nolint:gosec // an index
		return !it.loss || announced
	}

	// A Resumed without a loss is the first one of the session. An earlier stream has awaited it, if this one does not.
	topic := topicOf(it.decoded())
	isAwaited := awaited[topic]
	delete(awaited, topic)
	return isAwaited || !it.loss
}

func resumed(topic, cursor string, recovered bool) *routerv1.SubscribeResponse {
	kind := &routerv1.Resumed{Topic: topic, Recovered: recovered, Cursor: cursor}
	return &routerv1.SubscribeResponse{Kind: &routerv1.SubscribeResponse_Resumed{Resumed: kind}}
}
