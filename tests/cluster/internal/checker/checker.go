// Package checker decides whether a fleet kept its promise. Tests record what publishers
// and subscribers observe. The checker knows nothing about faults, so no fault is an excuse.
//
//   - A subscriber receives each message that was acknowledged, or that any subscriber
//     received, unless it gets a notice after the loss. An application reloads its state
//     after a notice, which replaces the earlier messages, but no later one.
//     The promise begins when the application is told "subscribed" or "joined".
//   - Between two notices, messages arrive once and in order.
//   - A message that a client sends until it has a reply is acknowledged in the end, and follows
//     the earlier ones of this client, even if these had no reply yet.
//   - No cursor names two messages.
//   - After a history was cleared, no read in that site finds a message that any site had acknowledged before.
//   - An idle fleet does almost no work.
package checker

import (
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/skein-mesh/skein/pkg/channel"
)

// maxIdleWrites is the number of writes per second that a connection needs for heartbeats
// and periodic checks. A loop of requests makes more, even over the slowest connection.
const maxIdleWrites = 10

// Checker has the observations of one test. The zero value is ready for use. All methods,
// also those of its subscribers, may be called concurrently.
type Checker struct {
	mu          sync.Mutex // guards the fields below, and the subscribers
	step        int        // orders observations, many of which have the same virtual time
	messages    []*message // by number
	named       map[cursor]*message
	subscribers []*Subscriber
	violations  []string
}

// Message describes a publish.
type Message struct {
	Topic string
	// Source is where the publish enters, such as a site. A message follows those of its
	// source that were acknowledged before it was published.
	Source string
	Binary bool
	// Sender names the client that repeats the message until it has a reply; empty for none.
	Sender string
	// Repeats is set if it has the idempotency key of an acknowledged message, and there are several histories. Each
	// forgets that key at its own time, so one can publish the repetition while another recognizes it.
	Repeats bool
}

type message struct {
	Message
	number       int
	published    int            // step
	acknowledged int            // step, or 0
	erased       map[string]int // the step for each site that has erased it
	received     bool
	positions    []channel.Position // one for each history that has it
}

func (m *message) String() string { return fmt.Sprintf("message %d from %s", m.number, m.Source) }

type cursor struct {
	topic string
	channel.Position
}

// Publish returns the number of a new message. Call it before the message is sent.
func (c *Checker) Publish(m Message) int {
	c.mu.Lock()
	defer c.mu.Unlock()
	number := len(c.messages)
	c.messages = append(c.messages, &message{Message: m, number: number, published: c.next()})
	return number
}

// Acknowledge records that the fleet accepted a message. The cursor may be empty.
func (c *Checker) Acknowledge(number int, cursor string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.messages[number].acknowledged = c.next()
	c.name(c.messages[number], cursor)
}

// Reject records that the sender of a message gave up.
func (c *Checker) Reject(number int, reason string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.violate("rejected: %s: %s", c.messages[number], reason)
}

// Idle records the writes to a connection during a time without publishes and faults.
func (c *Checker) Idle(connection string, writes int, d time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if float64(writes) > maxIdleWrites*d.Seconds() {
		c.violate("busy while idle: %s has %d writes in %s", connection, writes, d)
	}
}

// Violations returns the broken rules that no later observation can repair.
func (c *Checker) Violations() []string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Clone(c.violations)
}

// Missing describes the subscribers that still need a message or a notice, and the messages that
// still need a reply. It must become empty after each fault, because the notice of the next
// fault would hide the loss.
func (c *Checker) Missing() []string {
	c.mu.Lock()
	defer c.mu.Unlock()
	var all []string
	for _, s := range c.subscribers {
		if s.loaded == 0 {
			all = append(all, fmt.Sprintf("no subscription: %s has not begun", s))
		} else if numbers := s.missing(); len(numbers) > 0 {
			all = append(all, fmt.Sprintf("silent loss: %s lacks the messages %v", s, numbers))
		}
	}
	for _, m := range c.messages {
		if m.Sender != "" && m.acknowledged == 0 {
			all = append(all, fmt.Sprintf("no reply: %s still waits with %s", m.Sender, m))
		}
	}
	return all
}

// Notices returns the number of notices so far. Tests limit it, because a fleet that only
// sends notices breaks no other rule.
func (c *Checker) Notices() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	n := 0
	for _, s := range c.subscribers {
		n += s.notices
	}
	return n
}

func (c *Checker) next() int {
	c.step++
	return c.step
}

func (c *Checker) violate(format string, args ...any) {
	c.violations = append(c.violations, fmt.Sprintf(format, args...))
}

// parse returns the zero position for an empty cursor.
func (c *Checker) parse(text string) channel.Position {
	at, ok := channel.ParsePosition(text)
	if !ok && text != "" {
		c.violate("invalid cursor: %q", text)
	}
	return at
}

// name records that a cursor names m, and returns its position.
func (c *Checker) name(m *message, text string) channel.Position {
	at := c.parse(text)
	if at.Epoch == 0 || slices.Contains(m.positions, at) {
		return at
	}
	if c.named == nil {
		c.named = map[cursor]*message{}
	}
	if other := c.named[cursor{m.Topic, at}]; other != nil {
		c.violate("ambiguous cursor: %s of %s names %s and %s", at, m.Topic, other, m)
	}
	c.named[cursor{m.Topic, at}] = m
	m.positions = append(m.positions, at)
	return at
}
