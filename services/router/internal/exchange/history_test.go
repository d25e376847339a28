package exchange_test

import (
	"maps"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/skein-mesh/skein/internal/namespace"
	"github.com/skein-mesh/skein/pkg/channel"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
)

// feed simulates services/edge/internal/hub for one topic with a history.
type feed struct {
	first, last channel.Position
	behind      bool // messages after last are missing
	reading     *stream
	breaks      int // number of times that subscribers had to reload
}

func all(string) *namespace.History {
	return &namespace.History{Size: 10_000, TTL: time.Hour, Bytes: 1 << 30}
}

// keyOf returns the key of a publish if its topic has a history.
func (w *world) keyOf(m *message) []byte {
	if w.limits == nil {
		return nil
	}
	return []byte(m.name)
}

// repeat sends the publishes of a broken stream again if the owner recognizes them.
func (e *edge) repeat(s *stream) {
	if e.w.limits == nil {
		return
	}
	for _, seq := range slices.Backward(slices.Sorted(maps.Keys(s.pending))) {
		m := s.pending[seq]
		e.busy[m.topic].count--
		e.held[m.topic] = slices.Insert(e.held[m.topic], 0, m)
	}
	clear(s.pending)
}

func (e *edge) follow(b *meshv1.Broadcast) {
	topic, at := b.GetTopic(), channel.Position{Epoch: b.GetEpoch(), Offset: b.GetOffset()}
	if _, ok := e.wants[topic]; !ok {
		return
	}
	if b.GetEvent() != "" {
		e.w.record(b)
	}
	f := e.feeds[topic]
	switch {
	case f == nil:
		e.feeds[topic] = &feed{first: at, last: at}
	case at.Epoch == f.last.Epoch && at.Offset <= f.last.Offset:
	case at == channel.Position{Epoch: f.last.Epoch, Offset: f.last.Offset + 1} && b.GetEvent() != "":
		f.last = at
	default:
		f.behind = true
		e.readMissing()
	}
}

// record checks that a position belongs to only one message.
func (w *world) record(b *meshv1.Broadcast) {
	topic, at := b.GetTopic(), channel.Position{Epoch: b.GetEpoch(), Offset: b.GetOffset()}
	if w.truth[topic] == nil {
		w.truth[topic] = map[channel.Position]string{}
	}
	if known := w.truth[topic][at]; known != "" && known != b.GetEvent() {
		w.t.Fatalf("%s on %s is the position of %s and %s", at, topic, known, b.GetEvent())
	}
	w.truth[topic][at] = b.GetEvent()
}

// readMissing reads what the feeds of e miss. It reports whether any feed is behind.
func (e *edge) readMissing() (behind bool) {
	for _, topic := range sortedIDs(e.feeds) {
		f := e.feeds[topic]
		if f.reading != nil && f.reading.over {
			f.reading, f.behind = nil, true
		}
		behind = behind || f.behind || f.reading != nil
		s := e.streams[e.ring.Owner(topic)]
		if !f.behind || f.reading != nil || s == nil || s.over {
			continue
		}
		f.behind, f.reading = false, s
		req := &meshv1.ReadHistoryRequest{Topic: topic, Epoch: f.last.Epoch, Offset: f.last.Offset}
		s.up.push(3, func() {
			page, _, err := s.r.x.Histories.Read(e.w.t.Context(), req)
			if err != nil {
				e.w.t.Fatal(err)
			}
			s.down.push(5, func() { e.take(topic, f, page) })
		})
	}
	return behind
}

func (e *edge) take(topic string, f *feed, page *meshv1.ReadHistoryResponse) {
	f.reading = nil
	if page == nil { // no owner has the history now
		f.behind = true
		return
	}
	last := channel.Position{Epoch: page.GetEpoch(), Offset: page.GetOffset()}
	if !page.GetComplete() {
		f.breaks++
		f.first, f.last = last, last
		return
	}
	for _, b := range page.GetMessages() {
		e.w.record(b)
		if b.GetOffset() == f.last.Offset+1 {
			f.last.Offset++
		}
	}
	f.behind = f.behind || f.last != last
}

// checkFeeds checks that all edges are at the same position of each topic, and that each
// message that was acknowledged in this epoch has one position. exact means that all
// messages belong to it.
func (w *world) checkFeeds(exact bool) {
	for n := range topics {
		topic := topicName(n)
		var end channel.Position
		for _, e := range w.edges {
			f := e.feeds[topic]
			if f == nil {
				continue
			}
			if end != (channel.Position{}) && f.last != end {
				w.t.Fatalf("%s: %s is at %s, another edge at %s", topic, e.id, f.last, end)
			}
			end = f.last
			if exact && f.breaks > 0 {
				w.t.Fatalf("%s: %s had to reload %d times", topic, e.id, f.breaks)
			}
		}
		positions := map[string]int{}
		for at, name := range w.truth[topic] {
			if exact || at.Epoch == end.Epoch {
				positions[name]++
			}
		}
		for name, n := range positions {
			if n > 1 {
				w.t.Fatalf("%s has %d positions", name, n)
			}
		}
	}
}

// checkMissed checks that the edges know each message that was accepted after their first
// position.
func (w *world) checkMissed() {
	for _, m := range w.sent {
		if len(m.owed) == 0 || m.failed {
			continue
		}
		if !slices.Contains(slices.Collect(maps.Values(w.truth[m.topic])), m.name) {
			w.t.Fatalf("%s by %s on %s is missing\n%s", m.name, m.publisher, m.topic, w.dump())
		}
	}
}

// Planned changes do not interrupt a history: no position has two messages, no message has
// two positions, and no subscriber has to reload.
func TestPlannedChangesKeepHistories(t *testing.T) {
	often(t, func(t *rapid.T) {
		w := startWith(t, all)
		w.run(rapid.IntRange(50, 600).Draw(t, "steps"), false, w.leave, w.join)
		w.quiesce()
		w.checkFeeds(true)
		w.checkMissed()
	})
}

// After failures, subscribers that miss a message learn it, because the epoch changes.
func TestFailuresNeverMixHistories(t *testing.T) {
	often(t, func(t *rapid.T) {
		w := startWith(t, all)
		w.run(rapid.IntRange(50, 600).Draw(t, "steps"), true, w.leave, w.join, w.crash, w.cut, w.cutEdge)
		w.quiesce()
		w.checkFeeds(false)
	})
}
