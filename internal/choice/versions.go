package choice

import (
	"cmp"
	"sync"

	fleetv1 "github.com/skein-mesh/skein/proto/gen/skein/fleet/v1"
)

// Compare orders two versions of overrides, of which nil is the oldest. Changes that no operator has made all have the
// same instance, so two instances can give different choices the same seq. The earlier choice then wins, because
// the other instance has not known of it.
func Compare(a, b *fleetv1.Overrides) int {
	if order := cmp.Or(cmp.Compare(a.GetSeq(), b.GetSeq()), cmp.Compare(a.GetInstance(), b.GetInstance())); order != 0 {
		return order
	}

	first, second := Stored(a), Stored(b)
	byName := cmp.Compare(first.GetChosen(), second.GetChosen())
	if byName == 0 || first == nil || second == nil {
		return byName
	}
	return cmp.Or(second.GetSince().AsTime().Compare(first.GetSince().AsTime()), byName)
}

// Later returns the later one of two versions, and known if they are the same.
func Later(known, other *fleetv1.Overrides) *fleetv1.Overrides {
	if known == nil || Compare(other, known) > 0 {
		return other
	}
	return known
}

// Latest keeps the latest version that it was offered. The zero value is empty, and it is safe for concurrent use.
type Latest struct {
	mu        sync.Mutex
	overrides *fleetv1.Overrides
}

// Offer keeps overrides if they are later than the known ones. The caller must not change them afterwards.
func (l *Latest) Offer(o *fleetv1.Overrides) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.overrides = Later(l.overrides, o)
}

// Get returns the latest overrides, or nil. They must not be changed.
func (l *Latest) Get() *fleetv1.Overrides {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.overrides
}

// Changes returns a function for the sender of one stream. It returns each version once, and otherwise nil.
func Changes(latest func() *fleetv1.Overrides) func() *fleetv1.Overrides {
	var sent *fleetv1.Overrides

	return func() *fleetv1.Overrides {
		o := latest()
		if o == sent {
			return nil
		}
		sent = o
		return o
	}
}
