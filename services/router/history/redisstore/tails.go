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
	// messageOverhead is OVERHEAD in open.lua.
	messageOverhead = 256
)

// tail describes the latest messages of a history, as far as this router has appended them in a row. Once it has all
// stored messages, the router knows which of them an append removes.
type tail struct {
	head          string    // that the history had after these messages
	parts         headParts // of head
	ttl           time.Duration
	checkedMicros int64  // when append.lua last ran, in µs
	messages      []byte // the encoding of each [message], the oldest first
	count         int
	bytes         int64 // that they count towards the limit
	memory        int   // that [tails] has counted for it
}

// message is what a tail knows about one.
type message struct {
	bytes  int64
	micros int64 // when it was added
	key    []byte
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

// update updates t with the result of a call.
func (t *tail) update(c *scriptCall) {
	if c.err != nil {
		t.checkedMicros = 0 // append.lua gives the better error, and shows what has become of the call
		return
	}
	if !c.short {
		t.ttl = c.limits.TTL
		t.checkedMicros = c.sent.micros
	}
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
// Only the call whose turn it is uses the tail of a topic.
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
	// The latest append has changed the size. The slice does not show what was removed from its beginning.
	memory := tailOverhead + 2*len(t.messages)
	ts.recentBytes -= t.memory
	if ts.recentBytes+ts.olderBytes+memory > maxTailBytes {
		delete(ts.recent, topic)
		return nil
	}
	if t.memory == 0 {
		ts.recent[topic] = t
	}
	ts.recentBytes += memory
	t.memory = memory
	return t
}
