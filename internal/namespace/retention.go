package namespace

import (
	"errors"

	"github.com/skein-mesh/skein/pkg/channel"
	"github.com/skein-mesh/skein/pkg/phx"
)

// This file decides what Skein keeps of a broadcast: an entry in the history of its topic, only
// the latest value for a slow client, or nothing. Edges decide for the pushes of clients and routers
// for the messages of backends, and both must agree.

// RetentionRequest is what is known about a broadcast besides its content.
type RetentionRequest struct {
	Namespace  *Namespace    // It is nil if the topic has none, or if a router knows no namespaces.
	HasHistory bool          // The topic has a history.
	Skip       bool          // The publisher wants no entry in the history.
	LatestKey  string        // The publisher has named the value that the broadcast replaces.
	Sender     func() string // It names the value of a latest event without LatestKey, and may be nil.
}

// Retention is the result for one broadcast. Both flags are false for a plain broadcast without a history.
type Retention struct {
	Stored  bool   // The history gets an entry.
	Skipped bool   // No history may store the broadcast, even if the owner of the topic has one.
	Latest  uint64 // Unless this is 0, a later broadcast with the same key replaces this one.
}

// Retain applies the rules of the namespace to the topic, the event and the payload of b.
func Retain(b channel.Broadcast, r RetentionRequest) Retention {
	event, latest, skip := b.Event, r.LatestKey != "", r.Skip
	ns := r.Namespace
	listsEvents := ns != nil && len(ns.SkipHistory)+len(ns.LatestEvents) > 0
	eventMatters := latest || listsEvents
	if ns != nil && eventMatters {
		if ns.Dialect == DialectSupabase {
			event = phx.SupabaseEvent(b)
		}
		latest = latest || ns.OnlyLatest(event)
		skip = skip || ns.SkipsHistory(event)
	}

	if !latest {
		return Retention{Stored: r.HasHistory && !skip, Skipped: r.HasHistory && skip}
	}

	key := r.LatestKey
	if key == "" && r.Sender != nil {
		key = r.Sender()
	}
	return Retention{Skipped: true, Latest: channel.LatestKey(b.Topic, event, key)}
}

// CheckPersist returns an error unless the history stores a broadcast with this event as a Supabase client requires.
func (n *Namespace) CheckPersist(event string, persist phx.Persist) error {
	switch {
	case persist == phx.PersistOff:
		return nil
	case persist == phx.PersistWithTTL:
		return errors.New("persist.ttl is not supported; history.ttl of the namespace applies")
	case !n.History.Enabled():
		return errors.New("persist is not supported in a namespace without a history")
	case n.SkipsHistory(event):
		return errors.New("persist is not supported for an event in skip_history or latest_events")
	}
	return nil
}
