package session

import (
	"bytes"
	"slices"

	"github.com/skein-mesh/skein/pkg/phx"
)

// holds has the topics of a session in which a join or a leave is in progress. Later messages
// for such a topic wait here and keep their order, while other topics continue. It is guarded
// by the session's lock, and exists only while it has topics.
type holds struct {
	topics []hold
	bytes  int // of all messages; from [Limits.Waiting] on, the connection is paused
}

type hold struct {
	topic    string
	released bool // the next message may be handled
	messages []phx.Message
}

// index returns the first hold that matches, or -1. h may be nil.
func (h *holds) index(match func(hold) bool) int {
	if h == nil {
		return -1
	}
	return slices.IndexFunc(h.topics, match)
}

func (h *holds) of(topic string) int { return h.index(func(t hold) bool { return t.topic == topic }) }

func (h *holds) firstReleased() int { return h.index(func(t hold) bool { return t.released }) }

func heldSize(m phx.Message) int {
	const overhead = 256
	return overhead + len(m.JoinRef) + len(m.Ref) + len(m.Topic) + len(m.Event) + len(m.Payload)
}

// hold makes the messages for a topic wait until release. The caller has the turn.
func (s *Session) hold(topic string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	h := s.holds.Load()
	if h == nil {
		h = new(holds)
		s.holds.Store(h)
	}
	if i := h.of(topic); i >= 0 {
		h.topics[i].released = false
	} else {
		h.topics = append(h.topics, hold{topic: topic})
	}
}

// postpone keeps m if its topic is on hold, and reports whether it did. The caller has the turn.
func (s *Session) postpone(m phx.Message) bool {
	if s.holds.Load() == nil {
		return false
	}
	topic, _ := m.Topic.Text()
	s.mu.Lock()
	h := s.holds.Load()
	i := h.of(topic)
	if i < 0 {
		s.mu.Unlock()
		return false
	}
	m.Payload = bytes.Clone(m.Payload)
	h.topics[i].messages = append(h.topics[i].messages, m)
	full := h.grow(heldSize(m), s.shared.limits.Waiting)
	s.mu.Unlock()
	if full {
		s.readPause.begin(s.conn)
	}
	return true
}

// grow changes the size, and reports whether it has crossed the limit in either direction.
func (h *holds) grow(n, limit int) bool {
	below := h.bytes < limit
	h.bytes += n
	return below != (h.bytes < limit)
}

// release ends the hold of a topic. Any goroutine may call it, without a lock of the hub.
func (s *Session) release(topic string) {
	s.mu.Lock()
	h := s.holds.Load()
	if i := h.of(topic); i >= 0 { // otherwise the socket has closed
		h.topics[i].released = true
	}
	s.mu.Unlock()
	s.continueReleased()
}

// continueReleased handles the messages of released topics. If another call has the turn, that
// call does it: every call that gives up the turn checks for such topics afterwards.
func (s *Session) continueReleased() {
	for s.hasReleased() && s.turn.TryLock() {
		func() {
			defer s.turn.Unlock() // also after a panic, which the transport turns into a call of Closed
			s.handleReleased()
		}()
	}
}

func (s *Session) hasReleased() bool {
	if s.holds.Load() == nil || s.throttled.Load() {
		return false
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.holds.Load().firstReleased() >= 0
}

// handleReleased handles the next message of a released topic, or removes the hold if it has
// none. The caller has the turn.
func (s *Session) handleReleased() {
	s.mu.Lock()
	h := s.holds.Load()
	i := h.firstReleased()
	if i < 0 {
		s.mu.Unlock()
		return
	}
	t := &h.topics[i]
	if len(t.messages) == 0 {
		if h.topics = slices.Delete(h.topics, i, i+1); len(h.topics) == 0 {
			s.holds.Store(nil)
		}
		s.mu.Unlock()
		return
	}
	m := t.messages[0]
	t.messages[0] = phx.Message{}
	t.messages = t.messages[1:]
	room := h.grow(-heldSize(m), s.shared.limits.Waiting)
	s.mu.Unlock()
	s.handle(m)
	if room {
		s.readPause.end(s.conn)
	}
}
