package history

import (
	"time"

	"github.com/skein-mesh/skein/internal/namespace"
	"github.com/skein-mesh/skein/internal/pushkey"
	"github.com/skein-mesh/skein/pkg/channel"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
)

// Limits of one part of a log.
const (
	maxPartBytes   = 256 << 10
	maxPartEntries = 1000
)

// Len returns the number of entries that [Log.Parts] sends: broadcasts, and keys of expired ones.
func (l *Log) Len() int { return len(l.entries) - l.head }

// Parts returns the log as messages for another router.
func (l *Log) Parts(topic string, now time.Time) []*meshv1.HistoryPart {
	part := func() *meshv1.HistoryPart {
		return &meshv1.HistoryPart{Topic: topic, Epoch: l.last.Epoch, Offset: l.last.Offset, ErasedOffset: l.erased}
	}

	parts := []*meshv1.HistoryPart{part()}
	bytes := 0
	for i := l.head; i < len(l.entries); i++ {
		e := l.entries[i]
		p := parts[len(parts)-1]
		if bytes >= maxPartBytes || len(p.GetEntries()) == maxPartEntries {
			p, bytes = part(), 0
			parts = append(parts, p)
		}
		bytes += Size(e.broadcast)

		key, content := pushkey.Cut(e.key)
		sent := &meshv1.HistoryEntry{
			Broadcast: e.broadcast, Offset: l.offset(i), Key: []byte(key), Content: []byte(content),
			AgeMs: uint64(max(now.Sub(e.at), 0).Milliseconds()), //nolint:gosec // not negative
		}
		erased := l.aging <= i && i < l.first
		if erased {
			sent.ErasedAgeMs = new(sent.GetAgeMs())
		}
		p.Entries = append(p.Entries, sent)
	}

	parts[len(parts)-1].Last = true
	return parts
}

// Receive adds a part to the log that another router sends. l is nil before the first part.
func Receive(l *Log, p *meshv1.HistoryPart, limits namespace.History, now time.Time) *Log {
	if l == nil || l.last.Epoch != p.GetEpoch() {
		l = &Log{limits: limits, last: channel.Position{Epoch: p.GetEpoch()}, used: now}
	}

	for _, e := range p.GetEntries() {
		l.last.Offset = e.GetOffset()
		age := time.Duration(e.GetAgeMs()) * time.Millisecond //nolint:gosec // a router sends it
		received := entry{e.GetBroadcast(), pushkey.Whole(e), now.Add(-age)}
		l.add(received)

		switch {
		case e.ErasedAgeMs != nil:
			l.first++
			l.erasedKeyBytes += received.keyBytes()
		case e.GetBroadcast() == nil:
			l.first++
			l.aging++
		}
	}

	l.last.Offset = p.GetOffset()
	l.erased = p.GetErasedOffset()
	return l
}
