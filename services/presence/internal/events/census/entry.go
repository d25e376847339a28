package census

import (
	"container/list"
	"slices"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/skein-mesh/skein/internal/occupancy"
)

// entry is the state of a user or a topic.
type entry struct {
	key     occupancy.Key
	shares  []*share
	visited bool      // it had a client since the last decision
	until   time.Time // end of the grace time of the clients that have left
	last    occupancy.Last
	ended   *list.Element // in the ended keys of the census, or nil

	// Owned by the queue.
	pending  []Event
	queued   *list.Element // in its stage
	due      int64         // of the next attempt, in milliseconds since 1970
	stage    uint8
	limit    int16 // of the size of its next request; 0 for none
	failures uint8 // of the oldest event in requests of its own
}

func entryOf(e *list.Element) *entry {
	k, _ := e.Value.(*entry)
	return k
}

// share is the state of a key on one edge.
type share struct {
	edge    *edge
	round   uint64 // registration of the edge in which it was last reported
	present bool
	stored  occupancy.Last
}

func (k *entry) shareOf(e *edge) *share {
	if e.keys[k] == nil {
		e.keys[k] = &share{edge: e, round: e.round}
		k.shares = append(k.shares, e.keys[k])
	}
	return e.keys[k]
}

func (k *entry) drop(s *share) {
	delete(s.edge.keys, k)
	k.shares = slices.DeleteFunc(k.shares, func(other *share) bool { return other == s })
}

func (k *entry) present() bool {
	return slices.ContainsFunc(k.shares, func(s *share) bool { return s.present })
}

// distribute stores the last event at the connected edges with clients, or else at one of the
// keepers. It returns false if no edge is connected.
func (k *entry) distribute(keepers []*edge) bool {
	stored := slices.ContainsFunc(k.shares, func(s *share) bool { return s.present && s.edge.port != nil })
	for _, s := range slices.Backward(k.shares) {
		switch {
		case s.edge.port == nil:
		case s.present || !stored:
			k.store(s, k.last)
			stored = true
		default:
			k.store(s, occupancy.Last{})
			k.drop(s)
		}
	}

	if !stored && len(keepers) > 0 {
		keeper := keepers[xxhash.Sum64String(k.key.Name)%uint64(len(keepers))]
		s := k.shareOf(keeper)
		k.store(s, k.last)
	}
	return len(keepers) > 0
}

// store sends an event to an edge that does not have it. The zero value deletes the stored one.
func (k *entry) store(s *share, last occupancy.Last) {
	if s.edge.port != nil && s.stored != last {
		s.stored = last
		s.edge.port.Store(occupancy.Encode(k.key, last))
	}
}
