package redisstore

import (
	"sync"
	"time"

	"github.com/skein-mesh/skein/internal/stepwise"
	"github.com/skein-mesh/skein/pkg/channel"
	"github.com/skein-mesh/skein/services/router/history"
)

// knownHead is the head that the latest call for a history has returned. Its head is "" if the store knows none.
type knownHead struct {
	head           string           // proves after a failover that the new server has the latest messages
	at             channel.Position // the position in head
	hasClusterName bool             // the keys contain [Options.Cluster], as another cluster used the topic first
	asOf           moment           // when the call was sent
}

// moment records the circumstances in which a call was sent. [Store.proof] compares two moments to find out what an
// earlier result still proves.
type moment struct {
	generation uint64      // while it lasts, the checker has noticed no restart or failover of Redis
	era        history.Era // while it lasts, no other router of this site has appended
	micros     int64       // since 1970
}

// heads remembers the latest head of each topic. Each use puts an entry into recent, and a rotation drops older, so the
// entry of an idle topic stays for at least [history.PositionTTL].
//
// After a failover, a history continues if the new server has the remembered head. That proves it complete only if this
// router has owned the topic without a break since before the call that returned the head. So a call takes the entry of
// its topic when it begins, and stores its result in that entry. If the topic moves meanwhile, or has moved before, the
// entry is replaced or not in the maps, and nobody reads the result.
type heads struct {
	mu             sync.Mutex // guards the fields below, and the entries
	recent, older  map[string]headEntry
	rotatedAt      time.Time               // when recent began
	ownedElsewhere func(topic string) bool // reports whether another router owns a topic; nil if none does

	moves stepwise.Journal[func(topic string) bool] // each value of ownedElsewhere
}

// headEntry has a head, and the calls of [Store.Forget] that it has not seen.
type headEntry struct {
	known *knownHead
	moves stepwise.Cursor[func(topic string) bool]
}

// valid reports whether e exists, and its topic has stayed here.
func (e headEntry) valid(topic string) bool {
	if e.known == nil {
		return false
	}

	for moved, ok := e.moves.Next(); ok; moved, ok = e.moves.Next() {
		if moved(topic) {
			return false
		}
	}
	return true
}

// entryFor finds or creates the entry of a topic. It returns the entry for [heads.set], and a copy of its content,
// which the caller can read without the mutex.
func (h *heads) entryFor(topic string) (*knownHead, knownHead) {
	h.mu.Lock()
	defer h.mu.Unlock()

	if h.recent == nil || time.Since(h.rotatedAt) > history.PositionTTL {
		h.older, h.recent = h.recent, map[string]headEntry{}
		h.rotatedAt = time.Now()
	}

	entry, isRecent := h.recent[topic]
	if !isRecent {
		entry = h.older[topic]
	}

	end := h.moves.End()
	if isRecent && entry.moves == end {
		return entry.known, *entry.known
	}

	known := entry.known
	if !entry.valid(topic) {
		known = &knownHead{}
	}
	if h.ownedElsewhere == nil || !h.ownedElsewhere(topic) {
		h.recent[topic] = headEntry{known, end}
	}
	return known, *known
}

// set stores k in an entry. If before is not nil, it does so only if the entry still has that head, so that a slow read
// cannot overwrite the result of a later append.
func (h *heads) set(entry *knownHead, k knownHead, before *knownHead) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if before == nil || entry.head == before.head {
		*entry = k
	}
}

// Forget discards the latest positions of topics that another router continues. They would be a false proof after a
// failover. Until Forget is called again, the store keeps no positions of these topics.
func (s *Store) Forget(match func(topic string) bool) {
	h := &s.heads
	h.mu.Lock()
	defer h.mu.Unlock()

	h.ownedElsewhere = match
	h.moves.Add(match)
}
