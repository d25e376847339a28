package handover

import (
	"errors"
	"maps"
	"testing"

	"pgregory.net/rapid"

	"github.com/skein-mesh/skein/pkg/channel"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
	routerv1 "github.com/skein-mesh/skein/proto/gen/skein/router/v1"
)

// The topics a and b have cursors, and c has none.
func TestStreamsKeepTheirPromisesInAnyOrderOfEvents(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		w := newSessionModel(t)
		anyTopic := func(step func(topic string)) func(*rapid.T) {
			return func(t *rapid.T) { step(rapid.SampledFrom([]string{"a", "b", "c"}).Draw(t, "topic")) }
		}
		t.Repeat(map[string]func(*rapid.T){
			"publish":   anyTopic(func(topic string) { w.published[topic] += 2 }),
			"deliver":   anyTopic(w.deliver),
			"skip":      anyTopic(w.skipErased),
			"clear":     anyTopic(w.clear),
			"send":      func(*rapid.T) { w.send() },
			"receive":   func(*rapid.T) { w.receive() },
			"reconnect": func(*rapid.T) { w.reconnect() },
			"move":      func(*rapid.T) { w.move() },
		})
		w.finish()
	})
}

// sessionModel is a backlog between a source and a backend. Its maps are by topic, and have offsets.
type sessionModel struct {
	t *rapid.T

	published, erased, delivered map[string]uint64

	backlog  *backlog
	reader   int
	awaited  map[string]bool
	inFlight []*routerv1.SubscribeResponse
	aborted  bool

	seen      uint64
	position  map[string]uint64
	forbidden map[string]uint64 // erased before the stream began
	warned    map[string]bool   // Erased has followed the topic's last message
	owed      map[string]bool   // Resumed
	continued bool
}

func newSessionModel(t *rapid.T) *sessionModel {
	w := &sessionModel{
		t: t, published: map[string]uint64{}, erased: map[string]uint64{}, delivered: map[string]uint64{},
		position: map[string]uint64{}, warned: map[string]bool{},
	}
	w.replaceBacklog(&erasures{})
	w.connect(false)
	w.add(resumed("a", cursorAt(0), true))
	w.add(resumed("b", cursorAt(0), true))
	return w
}

func (w *sessionModel) replaceBacklog(known *erasures) {
	w.backlog = newBacklog(newMemory(1 << 20))
	w.backlog.erasures = known
	w.backlog.cursors = map[string]string{"a": "", "b": ""}
}

func (w *sessionModel) add(r *routerv1.SubscribeResponse) {
	if err := w.backlog.add(r); err != nil {
		w.t.Fatal(err)
	}
}

func (w *sessionModel) deliver(topic string) {
	if w.delivered[topic] < w.published[topic] {
		w.delivered[topic]++
		m := &routerv1.Message{Topic: topic, Cursor: cursorAt(w.delivered[topic])}
		w.add(&routerv1.SubscribeResponse{Kind: &routerv1.SubscribeResponse_Message{Message: m}})
	}
}

func (w *sessionModel) skipErased(topic string) {
	if w.delivered[topic] < w.erased[topic] {
		w.delivered[topic] = w.erased[topic]
		w.add(ErasureNotice(topic, cursorAt(w.erased[topic]), topic != "c"))
	}
}

func (w *sessionModel) clear(topic string) {
	w.erased[topic] = w.published[topic]
	head := channel.Position{Epoch: 1, Offset: w.erased[topic]}
	w.backlog.erasures.add(topic, head)
	w.backlog.erase(topic, head)
}

// move lets another router take the session, and the backend follows it.
func (w *sessionModel) move() {
	copied := w.backlog.contents()
	w.replaceBacklog(w.backlog.erasures)
	for _, it := range copied.items {
		w.add(it.decoded())
	}

	var positions []*meshv1.TopicPosition
	for _, topic := range []string{"a", "b", "c"} {
		positions = append(positions, &meshv1.TopicPosition{Topic: topic, Epoch: 1, Offset: w.delivered[topic]})
	}
	w.backlog.restore(copied.forgotten, copied.sent, positions)
	w.reconnect()
}

func (w *sessionModel) reconnect() { w.connect(true) }

func (w *sessionModel) connect(continues bool) {
	w.reader, _ = w.backlog.attach(w.seen)
	first := w.backlog.confirm(w.reader, continues)
	w.awaited, w.inFlight, w.aborted = first.awaited, nil, false

	w.continued, w.forbidden = first.continued, maps.Clone(w.erased)
	if !w.continued {
		w.owed = map[string]bool{"a": true, "b": true}
	}
	for _, r := range first.resumed {
		w.check(r)
	}
}

func (w *sessionModel) send() (sent bool) {
	if w.aborted {
		return false
	}

	r, err := w.backlog.take(w.reader, retention{bytes: 1 << 20}, w.awaited)
	w.aborted = errors.Is(err, errErased)
	if r != nil {
		w.inFlight = append(w.inFlight, transmitted(w.t, r))
	}
	return r != nil
}

func (w *sessionModel) receive() {
	if len(w.inFlight) > 0 {
		w.check(w.inFlight[0])
		w.inFlight = w.inFlight[1:]
		w.seen++
	}
}

func (w *sessionModel) check(r *routerv1.SubscribeResponse) {
	topic := topicOf(r)
	switch {
	case r.GetErased() != nil:
		w.demand(!w.continued, "a loss after continued: true", r)
		w.warned[topic] = true
	case r.GetResumed() != nil:
		at, _ := channel.ParsePosition(r.GetResumed().GetCursor())
		w.demand(w.owed[topic], "a further Resumed", r)
		if r.GetResumed().GetRecovered() {
			w.demand(at.Offset == w.position[topic], "another cursor than the backend's", r)
		} else {
			w.demand(!w.continued, "a loss after continued: true", r)
			w.demand(at.Offset >= w.position[topic], "an earlier cursor than the backend's", r)
		}
		w.owed[topic], w.position[topic] = false, at.Offset
	case r.GetMessage() != nil:
		at, _ := channel.ParsePosition(r.GetMessage().GetCursor())
		w.demand(!w.owed[topic], "a message before its Resumed", r)
		w.demand(at.Offset > w.forbidden[topic], "an erased message", r)
		w.demand(at.Offset > w.position[topic], "a repeated message", r)
		w.demand(at.Offset == w.position[topic]+1 || w.warned[topic], "a message after a silent loss", r)
		w.warned[topic], w.position[topic] = false, at.Offset
	}
}

func (w *sessionModel) demand(holds bool, fault string, r *routerv1.SubscribeResponse) {
	if !holds {
		w.t.Fatalf("got %s: %v; the backend is at %v", fault, r, w.position)
	}
}

// finish publishes a last message in each topic, which must arrive after at most one more confirmation.
func (w *sessionModel) finish() {
	for _, topic := range []string{"a", "b", "c"} {
		w.published[topic]++
		for w.delivered[topic] < w.published[topic] {
			w.deliver(topic)
		}
	}

	w.reconnect()
	for w.send() {
		w.receive()
	}
	if !maps.Equal(w.position, w.published) {
		w.t.Fatalf("the backend is at %v, want %v", w.position, w.published)
	}
}
