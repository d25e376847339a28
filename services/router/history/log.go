// Package history stores the latest broadcasts of topics, so that clients and backends can
// read what they missed.
package history

import (
	"maps"
	"math/rand/v2"
	"time"

	"github.com/skein-mesh/skein/internal/namespace"
	"github.com/skein-mesh/skein/internal/pushkey"
	"github.com/skein-mesh/skein/pkg/channel"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
)

// Times for which parts of a log stay after its broadcasts have expired.
const (
	// KeyTime is the time for which the key of an expired broadcast is known. It is longer
	// than the time for which edges and routers repeat a publish.
	KeyTime = 30 * time.Second
	// PositionTTL is the time for which the position of a log without broadcasts is known.
	// Clients that reconnect within this time do not reload.
	PositionTTL = 24 * time.Hour
)

// Log is the history of one topic. It must not be used concurrently.
//
// The entries have consecutive offsets up to last. An entry begins with its broadcast, which [Log.Clear] may erase. It
// then expires, keeps only its idempotency key for [KeyTime], and is finally removed. Entries pass through these stages
// in their order, so three indexes divide them: head <= aging <= first <= len(entries).
type Log struct {
	limits namespace.History
	last   channel.Position // of the latest broadcast
	// entries are in the order of their offsets.
	entries  []entry
	head     int               // the entries before this index are removed, and empty
	aging    int               // those from head to here have expired, and have only their keys
	first    int               // those from aging to here were erased; only the later ones have broadcasts
	bytes    int               // of the broadcasts
	keys     map[string]uint64 // offsets by key, see find
	keyBytes int               // memory of keys
	used     time.Time         // time of the last broadcast, or of the creation

	erased         uint64 // offset up to which the log was cleared
	erasedKeyBytes int    // the part of keyBytes for the entries from aging to first
}

type entry struct {
	broadcast *meshv1.Broadcast // nil if it has expired, or was erased
	key       string            // "" for none
	at        time.Time         // time when it was added; after it has expired, time of that
}

// keyBytes returns the approximate memory of the key.
func (e entry) keyBytes() int {
	if e.key == "" {
		return 0
	}
	return keyOverhead + len(e.key)
}

// NewLog returns an empty log with a new epoch.
func NewLog(limits namespace.History, now time.Time) *Log {
	return &Log{limits: limits, last: channel.Position{Epoch: NewEpoch()}, used: now}
}

// SetLimits replaces the limits. [Log.Trim] applies them.
func (l *Log) SetLimits(limits namespace.History) { l.limits = limits }

// NewEpoch returns a number that no other log has. It is never 0, which means that there is no position.
func NewEpoch() uint64 { return rand.Uint64() | 1 } //nolint:gosec // it must be unique, not secret

// Last returns the position of the latest broadcast.
func (l *Log) Last() channel.Position { return l.last }

// Bytes returns the approximate size of the broadcasts.
func (l *Log) Bytes() int { return l.bytes }

// keyOverhead is the approximate memory of a key without its text.
const keyOverhead = 96

// Memory returns the approximate size of the broadcasts and keys.
func (l *Log) Memory() int { return l.bytes + l.keyBytes }

// ErasedKeyBytes returns the part of [Log.Memory] for the keys of erased broadcasts that would not have expired yet.
func (l *Log) ErasedKeyBytes() int { return l.erasedKeyBytes }

// Has reports whether the log knows the key of a publish.
func (l *Log) Has(key string) bool { return l.find(key) != 0 }

// find returns the offset of the stored publish of which a publish with this key is a duplicate, or 0.
//
// The key of a client's push consists of a bare key and a digest of the content, see [pushkey.Cut]. l.keys lists the
// first push with a bare key under that key alone, and later ones, which have other contents, under their whole keys.
// A key without a digest matches any content.
func (l *Log) find(key string) uint64 {
	bare, content := pushkey.Cut(key)
	if offset := l.keys[key]; offset != 0 || content == "" {
		return offset
	}

	offset := l.keys[bare]
	// An unknown key has the offset 0, for which the unsigned index wraps around and is out of range.
	i := offset - l.offset(0)
	if i >= uint64(len(l.entries)) {
		return 0
	}
	if stored := l.entries[i].key; stored == key || stored == bare {
		return offset
	}
	return 0
}

// Append adds a broadcast and returns a copy of it with its position. If the log has a
// broadcast with this key, Append returns nil and the position of that one.
func (l *Log) Append(b *meshv1.Broadcast, key string, now time.Time) (*meshv1.Broadcast, channel.Position) {
	if offset := l.find(key); offset != 0 {
		return nil, channel.Position{Epoch: l.last.Epoch, Offset: offset}
	}

	l.last.Offset++
	stamped := Stamp(b, l.last)
	l.add(entry{stamped, key, now})
	l.used = now

	l.Trim(now)
	return stamped, l.last
}

// Stamp returns a copy of a broadcast with its position. b must not change, because other
// goroutines may read it.
func Stamp(b *meshv1.Broadcast, at channel.Position) *meshv1.Broadcast {
	return &meshv1.Broadcast{
		Topic: b.GetTopic(), Event: b.GetEvent(), Payload: b.GetPayload(), Encoding: b.GetEncoding(), Except: b.GetExcept(),
		Trace: b.GetTrace(), PublishedUs: b.GetPublishedUs(), Epoch: at.Epoch, Offset: at.Offset,
	}
}

// add appends the entry of the latest offset.
func (l *Log) add(e entry) {
	if e.key != "" {
		if l.keys == nil {
			l.keys = map[string]uint64{}
		}
		listed, _ := pushkey.Cut(e.key)
		if l.keys[listed] != 0 { // an earlier push has the same bare key, see find
			listed = e.key
		}
		l.keys[listed] = l.last.Offset
		l.keyBytes += e.keyBytes()
	}

	l.bytes += Size(e.broadcast)
	l.entries = append(l.entries, e)
}

// MessageOverhead is the part of [Size] that does not depend on the broadcast.
const MessageOverhead = 256

// Size returns the approximate memory of a broadcast, which counts towards history.bytes.
func Size(b *meshv1.Broadcast) int {
	if b == nil {
		return 0
	}
	return MessageOverhead + len(b.GetTopic()) + len(b.GetEvent()) + len(b.GetPayload())
}

// Trim removes what exceeds the limits or has expired. It reports whether the log is still
// needed.
func (l *Log) Trim(now time.Time) bool {
	for l.aging < len(l.entries) {
		e := &l.entries[l.aging]
		withinLimits := len(l.entries)-l.aging <= l.limits.Size && l.bytes <= int(l.limits.Bytes)
		if withinLimits && now.Sub(e.at) < l.limits.TTL {
			break
		}
		l.expire(now)
	}

	for l.head < l.aging {
		e := &l.entries[l.head]
		keyNeeded := e.key != "" && now.Sub(e.at) < KeyTime
		if keyNeeded {
			break
		}

		if key := e.key; key != "" {
			l.keyBytes -= e.keyBytes()
			if l.keys[key] == 0 { // it is listed without its content, see find
				key, _ = pushkey.Cut(key)
			}
			delete(l.keys, key)
		}

		l.entries[l.head] = entry{}
		l.head++
	}

	if l.head > len(l.entries)/2 { // each entry is moved at most once on average
		l.compact()
	}
	return len(l.entries) > 0 || now.Sub(l.used) < PositionTTL
}

// Evict removes the oldest broadcasts until it has freed some bytes, and returns their number.
// Erased broadcasts are older, so they expire first.
func (l *Log) Evict(bytes int, now time.Time) (removed uint64) {
	for bytes > 0 && l.aging < l.first {
		l.expire(now)
	}

	for keep := max(l.bytes-bytes, 0); l.bytes > keep; removed++ {
		l.expire(now)
	}

	l.Trim(now)
	return removed
}

// Clear erases all broadcasts, and keeps the position. Their entries go on aging, so each key stays at least as long
// as it would have otherwise. A late retry would publish the message again.
func (l *Log) Clear(now time.Time) {
	for ; l.first < len(l.entries); l.first++ {
		e := &l.entries[l.first]
		e.broadcast = nil
		l.erasedKeyBytes += e.keyBytes()
	}

	l.bytes = 0
	l.erased = l.last.Offset
	l.Trim(now)
}

// expire ends the life of the oldest broadcast, which may have been erased, and leaves its key.
func (l *Log) expire(now time.Time) {
	e := &l.entries[l.aging]
	if l.aging < l.first {
		l.erasedKeyBytes -= e.keyBytes()
	}
	l.bytes -= Size(e.broadcast)
	e.broadcast, e.at = nil, now

	l.aging++
	l.first = max(l.first, l.aging)
}

// compact releases the memory of removed entries. A map never shrinks, so it is replaced, too.
func (l *Log) compact() {
	l.entries = append([]entry(nil), l.entries[l.head:]...)
	l.first -= l.head
	l.aging -= l.head
	l.head = 0

	keys := l.keys
	l.keys = nil
	if len(keys) > 0 {
		l.keys = make(map[string]uint64, len(keys))
		maps.Copy(l.keys, keys)
	}
}

// offset returns the offset of the entry i.
func (l *Log) offset(i int) uint64 { return l.last.Offset - uint64(len(l.entries)-i) + 1 } //nolint:gosec // never negative
