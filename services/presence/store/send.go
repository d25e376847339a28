package store

import (
	"time"

	"github.com/skein-mesh/skein/internal/stepwise"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
	presencev1 "github.com/skein-mesh/skein/proto/gen/skein/presence/v1"
)

// Limits for one part of a state.
const (
	chunkPresences = 500
	chunkBytes     = 128 << 10
)

// cachedPerLook is the number of presences in a state that cost a [stepwise.Look]. Most edges of a topic receive its
// state in the same step, so the presences are in the processor's cache.
const cachedPerLook = 8

// changed sends a change to all watchers, and removes the topic if it is not used any
// more.
func (l *Store) changed(t *topic, d *delta, now time.Time) {
	defer l.clean(t)
	if d.empty() || !t.synced {
		return // the change is part of the state that follows
	}

	l.sendToSinks(t, d)
	l.sendToSites(t, d)

	sent := l.relist(t, now)
	switch {
	case sent:
	case t.counts:
		l.counting[t] = struct{}{}
	default:
		l.sendToEdges(t, d)
	}
}

// sendToEdges sends a change to the watching edges. Edges do not receive changes of their
// own presences.
func (l *Store) sendToEdges(t *topic, d *delta) {
	put := presences(d.joins)
	freed := refs(d.freed)
	gone := append(refs(d.leaves), freed...)

	for e, s := range t.shares {
		switch {
		case !s.follows():
		case e != d.by:
			l.send(s, &meshv1.TrackUpdate{Topic: t.name, Watch: s.watch, Put: put, Gone: gone})
		case len(freed) > 0:
			l.send(s, &meshv1.TrackUpdate{Topic: t.name, Watch: s.watch, Gone: freed})
		}
	}
}

func (l *Store) send(s *share, u *meshv1.TrackUpdate) {
	l.stats.Updates++
	l.budget.Spend(stepwise.Change)
	s.edge.port.Send(u)
}

// sendState sends the complete state of a topic to an edge.
func (l *Store) sendState(t *topic, s *share) {
	if !s.watches() {
		return
	}

	s.current = true
	if t.counts {
		l.sendCount(t, s)
		return
	}

	entries := t.entries(s.edge)
	l.budget.Spend(len(entries) / cachedPerLook)
	for first := true; first || len(entries) > 0; first = false {
		var part []*presencev1.Presence
		part, entries = chunk(entries)
		l.send(s, &meshv1.TrackUpdate{Topic: t.name, Watch: s.watch, Reset_: first, Complete: len(entries) == 0, Put: part})
	}
}

func (l *Store) sendCount(t *topic, s *share) {
	others := uint64(len(t.refs) - s.entries) //nolint:gosec // includes the presences of the edge
	l.send(s, &meshv1.TrackUpdate{Topic: t.name, Watch: s.watch, CountsOnly: true, Others: others})
}

// sendCounts sends the number of presences to all watching edges.
func (l *Store) sendCounts(t *topic, now time.Time) {
	t.counted = now
	delete(l.counting, t)
	for _, s := range t.shares {
		if s.follows() {
			l.sendCount(t, s)
		}
	}
}

func (l *Store) sendStates(t *topic) {
	for _, s := range t.shares {
		l.sendState(t, s)
	}
}

// chunk returns the first presences that fit into one message, and the rest.
func chunk(entries []*entry) (part []*presencev1.Presence, rest []*entry) {
	for size := 0; len(part) < min(len(entries), chunkPresences) && size < chunkBytes; {
		p := entries[len(part)].Presence
		size += len(p.GetKey()) + len(p.GetMeta())
		part = append(part, p)
	}
	return part, entries[len(part):]
}

func refs(entries []*entry) []string {
	all := make([]string, 0, len(entries))
	for _, r := range entries {
		all = append(all, r.GetRef())
	}
	return all
}
