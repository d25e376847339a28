package hub

import "time"

// This file handles topics that may lack broadcasts. A history supplies them if it can. Otherwise, the clients must
// join again, and so refetch their state. A subscriber with a cursor fails, because its next join replays what follows.
// Any other one is only warned and stays in its topic, because it could never get what is published in between.

// Fail handles that the owner of each confirmed topic that match accepts is unreachable. The topic is removed, so that
// the next join waits for an owner. If it has a history, Fail tries to read the missing broadcasts instead.
// Many subscribers learn it one after the other, within 5 s. match is called while a lock of the hub is held.
func (h *Hub) Fail(match func(topic string) bool) {
	h.eachConfirmed(match, func(sh *shard, t *topic) {
		if t.feed == nil {
			h.failInTurns(sh, t)
		} else {
			h.interrupt(sh, t)
		}
	})
}

// Interrupt handles that each confirmed topic that match accepts may lack broadcasts, although the later ones arrive.
// ended is when their router's stream ended, or zero. crashed says that the router has ordered nothing afterwards.
// Many subscribers learn it one after the other, within 10 s. match is called while a lock of the hub is held.
func (h *Hub) Interrupt(match func(topic string) bool, ended time.Time, crashed bool) {
	h.eachConfirmed(match, func(sh *shard, t *topic) {
		switch {
		case t.feed != nil && !ended.IsZero() && t.feed.began.After(ended):
			// The edge has had no position from that router, so no read can show what the subscribers have missed.
			h.warnInTurns(sh, t)
			h.interrupt(sh, t)
		case t.feed != nil && crashed && t.feed.announced.After(ended):
			// The position from the next owner has shown what is missing, so the store needs no further read.
		default:
			h.interrupt(sh, t)
		}
	})
}

// Doubt handles that any topic without a history may lack broadcasts of a router that no stream reaches. The other
// topics need no read, because their owners announce what is missing. Many subscribers learn it within 10 s.
func (h *Hub) Doubt() {
	h.eachConfirmed(func(string) bool { return true }, func(sh *shard, t *topic) {
		if t.feed == nil {
			h.tell(sh, t, resumes)
		}
	})
}

func (h *Hub) eachConfirmed(match func(topic string) bool, visit func(*shard, *topic)) {
	for i := range h.shards {
		sh, work := &h.shards[i], 0
		sh.mu.Lock()
		for _, t := range sh.topics {
			work++
			if t.confirmed && match(t.name) {
				work += len(t.members)
				visit(sh, t)
			}

			// The loop still yields each topic that stays in the map meanwhile.
			if work >= stepSize {
				work = 0
				sh.mu.Unlock()
				h.later.run()
				sh.mu.Lock()
			}
		}
		sh.mu.Unlock()
		h.later.run()
	}
}

// gap handles the notice that broadcasts without a position are lost. In a topic with a history,
// these are only the events that it skips. A read fails if a reload has removed that history.
func (h *Hub) gap(name string) {
	sh := h.shard(name)
	sh.mu.Lock()
	defer sh.mu.Unlock()
	if t := sh.topics[name]; t != nil && t.confirmed {
		h.interrupt(sh, t)
	}
}

// interrupt handles that a confirmed topic may lack broadcasts.
func (h *Hub) interrupt(sh *shard, t *topic) {
	if t.feed == nil {
		h.tell(sh, t, resumes)
		return
	}

	t.feed.Interrupt()
	t.feed.readMissing()
}

// tell reports that broadcasts of a topic are lost for good. The subscribers that match fail, and the rest is warned.
func (h *Hub) tell(sh *shard, t *topic, fails func(*Subscription) bool) {
	if t.confirmed { // otherwise no join is complete, so no subscriber has missed anything
		h.endInTurns(sh, t, fails)
		h.warnInTurns(sh, t)
	}
}

func resumes(s *Subscription) bool { return s.Resumes }

func awaitsHistory(s *Subscription) bool { return s.AwaitsHistory }

func wantsCursor(s *Subscription) bool { return s.Resumes || s.AwaitsHistory }
