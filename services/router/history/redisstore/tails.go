package redisstore

import (
	"encoding/binary"
	"sync"
	"time"
)

const (
	// tailTime is the time after a call of append.lua for which short.lua may be used. That script does not renew
	// the meta key, so close.lua lets it live this much longer than the head.
	tailTime = time.Hour
	// maxTailBytes limits the memory of all tails. A message needs about 10 bytes, and its idempotency key.
	maxTailBytes = 32 << 20
	// tailOverhead is the memory of an empty tail.
	tailOverhead = 256
	// messageOverhead is added to each message's size for the history's limit. It must equal OVERHEAD in open.lua.
	messageOverhead = 256
)

// tail describes the latest messages of a history, as far as this router has appended them in a row. Its messages have
// consecutive offsets, and end at head.
//
// A tail begins empty, and becomes complete when all earlier messages have left the history. The router then knows
// which messages an append removes, and can use short.lua. The tail begins again when a result does not continue it, as
// after a duplicate, a new epoch or an append of another router.
//
// A tail needs no lock, because only the call whose turn it is in the topic uses it.
type tail struct {
	head          string        // the head of the history after these messages
	parts         headParts     // the parsed head
	ttl           time.Duration // the ttl with which append.lua last ran
	checkedMicros int64         // when append.lua last ran; 0 makes the next append use it
	messages      []byte        // the encoding of each [message], the oldest first
	count         int           // the number of messages
	bytes         int64         // their size, as it counts towards the limit of the history
	memory        int           // the memory that [tails] has counted for this tail
}

// message has what a tail needs to predict the removal of a stored message.
type message struct {
	bytes  int64
	micros int64  // when it was added
	key    []byte // its idempotency key, if any
}

func (m message) appendTo(b []byte) []byte {
	b = binary.AppendVarint(binary.AppendVarint(b, m.bytes), m.micros)
	return append(binary.AppendVarint(b, int64(len(m.key))), m.key...)
}

// firstMessage decodes the beginning of b.
func firstMessage(b []byte) (m message, rest []byte) {
	var numbers [3]int64
	for i := range numbers {
		var n int
		numbers[i], n = binary.Varint(b)
		b = b[n:]
	}
	return message{bytes: numbers[0], micros: numbers[1], key: b[:numbers[2]]}, b[numbers[2]:]
}

// complete reports whether t has all stored messages. It has the latest ones, so equal sizes prove that.
func (t *tail) complete() bool { return t.bytes == t.parts.bytes }

// update brings t in step with the history after the final result of a call.
func (t *tail) update(c *scriptCall) {
	if c.err != nil {
		t.checkedMicros = 0 // append.lua gives the better error, and shows what has become of the call
		return
	}
	if !c.short {
		t.ttl = c.limits.TTL
		t.checkedMicros = c.sent.micros
	}

	// The tail can follow only if the publishes have become the latest messages, in order. Otherwise added is -1.
	added := int64(0)
	for i, offset := range c.offsets {
		inSequence := offset == c.parts.offset-int64(len(c.offsets)-1-i)
		// A response does not say under which key a publish with a content is stored.
		if !inSequence || len(c.publishes[i].GetContent()) > 0 {
			added = -1
			break
		}
		added++
	}

	continues := added >= 0 && c.parts.epoch == t.parts.epoch && c.parts.offset-added == t.parts.offset
	if !continues {
		t.messages, t.count, t.bytes = nil, 0, 0
	}

	for i := range max(added, 0) {
		m := message{int64(len(c.bodies[i])) + messageOverhead, c.parts.micros, c.publishes[i].GetKey()}
		t.messages = m.appendTo(t.messages)
		t.count++
		t.bytes += m.bytes
	}
	for t.bytes > c.parts.bytes { // the script has removed these
		var oldest message
		oldest, t.messages = firstMessage(t.messages)
		t.count--
		t.bytes -= oldest.bytes
	}
	t.head, t.parts = c.head, c.parts
}

// tails has the tails of the topics that were used lately. If it is full, the other topics use append.lua. Evicting a
// tail for them would help nobody, because a tail needs many appends until it is complete.
//
// A tail is either in recent or in older, and each use moves it to recent. A rotation drops older, and with it the
// tails of idle topics. recentBytes and olderBytes are the sums of the tails' memory, and together never exceed
// maxTailBytes.
type tails struct {
	mu                      sync.Mutex // guards the fields below
	recent, older           map[string]*tail
	recentBytes, olderBytes int
	rotatedAt               time.Time // when recent began
}

// get returns the tail of a topic, or nil if there is no room for one.
func (ts *tails) get(topic string, now time.Time) *tail {
	ts.mu.Lock()
	defer ts.mu.Unlock()

	if ts.recent == nil || now.Sub(ts.rotatedAt) > tailTime/2 {
		ts.older, ts.recent = ts.recent, map[string]*tail{}
		ts.olderBytes, ts.recentBytes = ts.recentBytes, 0
		ts.rotatedAt = now
	}

	t := ts.recent[topic]
	if t == nil {
		t = ts.older[topic]
		if t == nil {
			t = &tail{}
		}
		delete(ts.older, topic)
		ts.olderBytes -= t.memory
		t.memory = 0
	}

	// The tail is counted anew, because the latest append has changed its size. The factor allows for removed messages,
	// which still occupy the array behind the slice.
	memory := tailOverhead + 2*len(t.messages)
	ts.recentBytes -= t.memory
	if ts.recentBytes+ts.olderBytes+memory > maxTailBytes {
		delete(ts.recent, topic)
		return nil
	}
	if t.memory == 0 { // the tail is new, or comes from older
		ts.recent[topic] = t
	}
	ts.recentBytes += memory
	t.memory = memory
	return t
}
