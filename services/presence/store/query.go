package store

import (
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/skein-mesh/skein/internal/stepwise"
	presencev1 "github.com/skein-mesh/skein/proto/gen/skein/presence/v1"
)

// Limits for one page of [Store.List].
const (
	DefaultPage = 1_000
	MaxPage     = 10_000
	pageBytes   = 1 << 20 // generated gRPC clients accept 4 MiB
)

// ErrNotSynced means that not all edges have reported their presences, so that the result
// would be incomplete. This ends at most [ReleaseTime] after the last report, usually much sooner.
var ErrNotSynced = errors.New("presence: not all edges have reported the online users of the topic yet")

// Sink receives the changes of a topic for one backend. It must not block.
type Sink interface {
	// Send queues r, which must not be changed afterwards.
	Send(r *presencev1.WatchResponse)
}

// Subscription is the watch of a topic by a backend.
type Subscription struct {
	topic *topic
	sink  Sink
}

// Stats are the metrics of a Store.
type Stats struct {
	Presences int              // presences, including held ones
	Moving    int              // presences of moving clients
	Topics    int              // with presences or watchers
	Edges     int              // with and without a stream
	Updates   uint64           // updates sent to edges
	Synced    uint64           // topics that were synced
	SyncTime  time.Duration    // total time until they were synced
	Refused   [refusals]uint64 // rejected presences of edges, by reason
}

// Stats returns the current metrics.
func (l *Store) Stats() Stats {
	s := l.stats
	s.Topics, s.Edges = len(l.topics), len(l.edges)
	return s
}

// known returns a synced topic, or nil if it has no presences.
func (l *Store) known(name string, now time.Time) (*topic, error) {
	t := l.topics[name]
	if t == nil && l.learning(now) {
		return nil, ErrNotSynced
	}
	if t != nil && !t.synced {
		return nil, ErrNotSynced
	}
	return t, nil
}

// List returns presences of a topic, sorted by key and starting after the given key, and
// whether there are more. Presences with the same key are on the same page, so a page can
// be slightly longer than limit. The error is [ErrNotSynced].
func (l *Store) List(name, after string, limit int, now time.Time) (page []*presencev1.Presence, more bool, _ error) {
	t, err := l.known(name, now)
	if t == nil {
		return nil, false, err
	}

	size := 0
	for key := range t.order.Range(maps.Keys(t.keys), "", after) {
		if len(page) >= limit || size >= pageBytes {
			return page, true, nil
		}
		for _, r := range t.keys[key] {
			size += len(key) + len(r.GetMeta())
			page = append(page, r.Presence)
		}
	}
	return page, false, nil
}

// Count returns the number of presences in a topic, and of their different keys. The
// error is [ErrNotSynced].
func (l *Store) Count(name string, now time.Time) (presences, keys int, _ error) {
	t, err := l.known(name, now)
	if t == nil {
		return 0, 0, err
	}
	return len(t.refs), len(t.keys), nil
}

// Online returns those keys that have a verified presence in any topic of this instance.
// The error is [ErrNotSynced].
func (l *Store) Online(keys []string, now time.Time) ([]string, error) {
	if l.learning(now) {
		return nil, ErrNotSynced
	}

	var online []string
	for _, key := range keys {
		if l.online[key] > 0 {
			online = append(online, key)
		}
	}
	return online, nil
}

// Subscribe sends the presences of a topic to sink when the topic is synced, and then
// each change, until Unsubscribe.
func (l *Store) Subscribe(name string, sink Sink, now time.Time) *Subscription {
	t := l.at(name)
	if !t.hasLocalEdges() && len(t.sinks) == 0 {
		l.begin(t, now)
	}

	s := &Subscription{t, sink}
	t.sinks[s] = struct{}{}
	if t.synced {
		l.sendSinkState(t, s)
	}
	return s
}

// Unsubscribe ends a subscription.
func (l *Store) Unsubscribe(s *Subscription) {
	delete(s.topic.sinks, s)
	l.clean(s.topic)
}

func (l *Store) sendSinkState(t *topic, s *Subscription) {
	entries := t.entries(nil)
	l.budget.Spend(stepwise.Change + len(entries)*stepwise.Look)
	for first := true; first || len(entries) > 0; first = false {
		r := &presencev1.WatchResponse{State: true}
		r.Joins, entries = chunk(entries)
		r.More = len(entries) > 0
		s.sink.Send(r)
	}
}

func (l *Store) sendToSinks(t *topic, d *delta) {
	if len(t.sinks) == 0 {
		return
	}
	for _, r := range changes(presences(d.joins), append(presences(d.leaves), presences(d.freed)...)) {
		for s := range t.sinks {
			s.sink.Send(r)
		}
	}
}

// changes splits a change into responses of the size of a page. Joins come first, so that
// an updated user does not seem to be offline in between.
func changes(joins, leaves []*presencev1.Presence) []*presencev1.WatchResponse {
	all, size := []*presencev1.WatchResponse{{}}, 0
	for i, p := range slices.Concat(joins, leaves) {
		if size >= pageBytes {
			all, size = append(all, &presencev1.WatchResponse{}), 0
		}
		size += len(p.GetKey()) + len(p.GetRef()) + len(p.GetMeta())

		r := all[len(all)-1]
		if i < len(joins) {
			r.Joins = append(r.Joins, p)
		} else {
			r.Leaves = append(r.Leaves, p)
		}
	}
	return all
}

func presences(entries []*entry) []*presencev1.Presence {
	all := make([]*presencev1.Presence, 0, len(entries))
	for _, r := range entries {
		all = append(all, r.Presence)
	}
	return all
}
