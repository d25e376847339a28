package hub

import (
	"sync"
	"time"
)

const (
	// failInterval is the time between the errors of two channels after messages were lost, over all
	// topics. Otherwise, all clients would join and reload at the same time.
	failInterval = 300 * time.Microsecond
	// failSpread limits the wait behind other topics, because a client does not know of its gap until then.
	failSpread = 10 * time.Second
	// plainSpread replaces it for removed topics, whose clients miss what is published meanwhile.
	plainSpread = 5 * time.Second
	// shortestWait is the least that is worth a timer. The first hundred of these channels get their error at once.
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

// failInTurns removes a confirmed topic without a history, and ends each channel when it has its turn. That includes the
// channels that join a large topic in the meantime, because the topic would otherwise confirm all rejoins.
func (h *Hub) failInTurns(sh *shard, t *topic) {
	fail := func(s Subscriber) {
		h.remove(sh, t, s)
		sh.keepFailed(t.name, s)

		wait := h.failTurns.take() % plainSpread
		if wait < shortestWait {
			s.Failed()
		} else {
			h.callAfter(wait, sh, s.Failed)
		}
	}
	forget := func() {
		for len(t.members) > 0 {
			fail(t.members[len(t.members)-1])
		}
		if sh.topics[t.name] == t {
			h.forget(sh, t)
		}
	}
	h.each(sh, t, pass{visit: fail, finish: forget})
}

// endInTurns removes the matching subscribers from a confirmed topic, and ends their channels one after the other.
func (h *Hub) endInTurns(sh *shard, t *topic, matches func(*Subscription) bool) {
	h.each(sh, t, pass{visit: func(s Subscriber) {
		if matches(s.subscription()) {
			h.remove(sh, t, s)
			sh.keepFailed(t.name, s)
			h.callAfter(h.failTurns.take(), sh, s.Failed)
		}
	}})
}

// warnInTurns reports a gap to each subscriber without a cursor when it has its turn. A report that still waits also
// covers this gap, so a series of gaps needs only one timer for each subscriber.
func (h *Hub) warnInTurns(sh *shard, t *topic) {
	h.each(sh, t, pass{visit: func(s Subscriber) {
		state := s.subscription()
		if state.Resumes || state.warningDue {
			return
		}

		wait := h.failTurns.take()
		if wait < shortestWait {
			s.Missed()
			return
		}

		state.warningDue = true
		h.callAfter(wait, sh, func() {
			state.warningDue = false
			s.Missed()
		})
	}})
}

// callAfter calls a method of a subscriber later, under the lock of its shard.
func (h *Hub) callAfter(wait time.Duration, sh *shard, call func()) {
	time.AfterFunc(wait, func() {
		defer h.later.run()
		sh.mu.Lock()
		defer sh.mu.Unlock()
		call()
	})
}
