package hub

import (
	"sync"
	"time"
)

const (
	// failInterval is the time between the ends of two channels after messages were lost, over all
	// topics. Otherwise, all clients would join and reload at the same time.
	failInterval = 300 * time.Microsecond
	// failSpread limits the wait behind other topics, because a channel receives nothing until it ends.
	failSpread = 10 * time.Second
	// plainSpread replaces it for topics without a history, whose clients miss what is published meanwhile.
	plainSpread = 5 * time.Second
	// shortestWait is the least that is worth a timer. The first hundred of these channels end at once.
	shortestWait = 100 * failInterval
)

// failTurns gives each of these channels its time.
type failTurns struct {
	mu   sync.Mutex
	next time.Time
}

// take returns the time until the next turn. If all within [failSpread] are taken, channels share them.
func (t *failTurns) take() time.Duration {
	t.mu.Lock()
	defer t.mu.Unlock()

	now := time.Now()
	wait := max(t.next.Sub(now), 0)
	t.next = now.Add(wait + failInterval)
	return wait % failSpread
}

// failInTurns removes a confirmed topic without a history, and ends each channel when it has its turn.
func (h *Hub) failInTurns(sh *shard, t *topic) {
	for _, s := range h.drop(sh, t) {
		wait := h.failTurns.take() % plainSpread
		if wait < shortestWait {
			s.Failed()
		} else {
			h.failAfter(wait, sh, s)
		}
	}
}

// failAfter ends the channel of a subscriber that is no longer in its topic.
func (h *Hub) failAfter(wait time.Duration, sh *shard, s Subscriber) {
	time.AfterFunc(wait, func() {
		defer h.later.run()
		sh.mu.Lock()
		defer sh.mu.Unlock()
		s.Failed()
	})
}
