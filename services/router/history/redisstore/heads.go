package redisstore

import (
	"maps"
	"sync"
	"time"

	"github.com/skein-mesh/skein/pkg/channel"
	"github.com/skein-mesh/skein/services/router/history"
	"github.com/skein-mesh/skein/services/router/internal/writers"
)

// known is the result of the latest call for a history.
type known struct {
	head  string           // proves after a failover that the new server has the latest messages
	at    channel.Position // of head
	named bool             // the keys contain the name of the cluster
	when  moment           // at which the call was sent
}

// moment says for how long the result of a call stays true.
type moment struct {
	generation uint64      // while it lasts, the history names the right server
	era        writers.Era // while it lasts, no other router of this site has appended
	micros     int64       // since 1970
}

// heads has what is known about topics, until they were not used for [history.PositionTTL].
type heads struct {
	mu            sync.Mutex // guards the fields below
	recent, older map[string]known
	since         time.Time // when recent began
}

func (h *heads) get(topic string) known {
	h.mu.Lock()
	defer h.mu.Unlock()
	if k, ok := h.recent[topic]; ok {
		return k
	}
	return h.older[topic]
}

// set stores k. With before, it does so only if no other call has changed that head.
func (h *heads) set(topic string, k known, before *known) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if current, ok := h.recent[topic]; ok && before != nil && current.head != before.head {
		return
	}
	if h.recent == nil || time.Since(h.since) > history.PositionTTL {
		h.older, h.recent, h.since = h.recent, map[string]known{}, time.Now()
	}
	h.recent[topic] = k
}

// Forget deletes the latest positions of topics that another router continues. They would be
// a false proof after a failover.
func (s *Store) Forget(match func(topic string) bool) {
	for i := range s.queues {
		h := &s.queues[i].heads
		h.mu.Lock()
		for _, m := range []map[string]known{h.recent, h.older} {
			maps.DeleteFunc(m, func(topic string, _ known) bool { return match(topic) })
		}
		h.mu.Unlock()
	}
}
