package checker

import (
	"slices"
	"time"

	"github.com/skein-mesh/skein/pkg/channel"
)

// cursorTime is the time in which the cursor of a binary message follows it to a client.
const cursorTime = 500 * time.Millisecond

// Subscriber records what an application observes in one topic, over all its connections.
type Subscriber struct {
	checker     *Checker
	name, topic string
	notices     int
	begun       chan struct{} // closed by the first Load
	state
}

// state is what a subscriber has observed since it loaded its state.
type state struct {
	loaded      int              // step, or 0 before the subscription begins
	first, last channel.Position // zero while unknown
	receipts    map[*message]*receipt
	begin       channel.Position    // of the first message, if the subscriber does not resume
	newest      map[string]*message // by source
	lastSent    map[string]*message // by sender
}

type receipt struct {
	cursorDue  time.Time // zero unless the message was binary and had no cursor
	repeatable bool
}

// Subscriber adds a subscriber.
func (c *Checker) Subscriber(name, topic string) *Subscriber {
	c.mu.Lock()
	defer c.mu.Unlock()
	s := &Subscriber{checker: c, name: name, topic: topic, begun: make(chan struct{})}
	c.subscribers = append(c.subscribers, s)
	return s
}

func (s *Subscriber) String() string { return s.name + " in " + s.topic }

// Begun is closed when the subscription is confirmed for the first time.
func (s *Subscriber) Begun() <-chan struct{} { return s.begun }

// Load records that the application loads its state: first when the subscription begins, and
// then after each notice. The subscription continues after the cursor, which may be empty.
func (s *Subscriber) Load(cursor string) {
	c := s.checker
	c.mu.Lock()
	defer c.mu.Unlock()
	if s.loaded > 0 {
		s.notices++
	} else {
		close(s.begun)
	}
	at := c.parse(cursor)
	s.state = state{loaded: c.next(), first: at, last: at, receipts: map[*message]*receipt{}, newest: map[string]*message{}, lastSent: map[string]*message{}}
}

// Interrupt records that the connection or the channel failed. This is no notice. It only
// allows binary messages to come again if their cursor was still on its way.
func (s *Subscriber) Interrupt() {
	s.checker.mu.Lock()
	defer s.checker.mu.Unlock()
	for _, r := range s.receipts {
		r.repeatable = r.repeatable || time.Now().Before(r.cursorDue)
	}
}

// Receive records a message. The cursor may be empty.
func (s *Subscriber) Receive(number int, cursor string) {
	s.checker.mu.Lock()
	defer s.checker.mu.Unlock()
	s.receive(number, cursor, true)
}

// ReceiveByPrefix records a message of a subscriber that cannot resume. Its order begins with its
// first message, which can overtake earlier ones. These must still arrive, and only once.
func (s *Subscriber) ReceiveByPrefix(number int, cursor string) {
	s.checker.mu.Lock()
	defer s.checker.mu.Unlock()
	at := s.checker.parse(cursor)
	if s.begin.Epoch == 0 {
		s.begin = at
	}
	s.receive(number, "", !follows(s.begin, at))
}

func (s *Subscriber) receive(number int, cursor string, ordered bool) {
	c := s.checker
	if s.loaded == 0 || number < 0 || number >= len(c.messages) || c.messages[number].Topic != s.topic {
		c.violate("unexpected message: %s received message %d", s, number)
		return
	}
	m := c.messages[number]
	m.received = true
	at := c.name(m, cursor)
	if earlier := s.receipts[m]; earlier == nil && ordered {
		s.followSource(m)
		s.followSender(m)
		s.followHistory(m, at)
	} else if earlier != nil && !earlier.repeatable {
		c.violate("duplicate: %s received %s again", s, m)
	}
	s.receipts[m] = &receipt{}
	if m.Binary && cursor == "" {
		s.receipts[m].cursorDue = time.Now().Add(cursorTime)
	}
}

func (s *Subscriber) followSource(m *message) {
	switch newest := s.newest[m.Source]; {
	case newest == nil || newest.published < m.published:
		s.newest[m.Source] = m
	case m.acknowledged > 0 && m.acknowledged < newest.published:
		s.checker.violate("wrong order: %s received %s after %s", s, m, newest)
	}
}

// followSender skips the messages from before a notice. A lost history may have had them, and the
// next one cannot recognize their repetition.
func (s *Subscriber) followSender(m *message) {
	if m.Sender == "" || s.notices > 0 && m.published < s.loaded {
		return
	}
	if last := s.lastSent[m.Sender]; last != nil && last.number > m.number {
		s.checker.violate("swapped: %s received %s after %s, both sent by %s", s, m, last, m.Sender)
	}
	s.lastSent[m.Sender] = m
}

func (s *Subscriber) followHistory(m *message, at channel.Position) {
	switch {
	case at.Epoch == 0:
		return
	case s.first.Epoch == 0:
		s.first = at
	case !follows(at, s.last):
		s.checker.violate("wrong position: %s received %s at %s after %s", s, m, at, s.last)
	}
	s.last = at
}

func follows(a, b channel.Position) bool { return a.Epoch == b.Epoch && a.Offset > b.Offset }

// missing returns the numbers of the messages that the subscriber still needs.
func (s *Subscriber) missing() []int {
	var numbers []int
	for _, m := range s.checker.messages {
		if m.Topic != s.topic || s.receipts[m] != nil || m.acknowledged == 0 && !m.received {
			continue
		}
		// A slow publish can begin before a notice, and enter the history after it.
		inHistory := slices.ContainsFunc(m.positions, func(at channel.Position) bool { return follows(at, s.first) })
		isNew := m.published > s.loaded && !m.Repeats
		if isNew || inHistory {
			numbers = append(numbers, m.number)
		}
	}
	return numbers
}
