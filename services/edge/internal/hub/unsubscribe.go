package hub

import (
	"context"
	"time"

	"github.com/skein-mesh/skein/internal/wait"
)

// UnsubscribeDelay is the time between the last leave of a topic and its unsubscription.
const UnsubscribeDelay = time.Second

// sweepInterval is the maximum additional delay.
const sweepInterval = 100 * time.Millisecond

// vacancy records that a topic lost its last member. It is ignored if the topic has had
// members since then.
type vacancy struct {
	topic *topic
	since time.Duration // since the start of the hub
}

// vacate records that a topic has no members. The caller holds the lock of its shard.
func (h *Hub) vacate(sh *shard, t *topic) {
	t.vacant = time.Since(h.startTime)
	sh.vacant = append(sh.vacant, vacancy{t, t.vacant})
	h.counts.vacancies.Add(1)
	wait.Wake(h.vacated)
}

// Run unsubscribes from topics after their delay, until ctx ends. One timer is enough for
// all topics, and it runs only while some are vacant.
func (h *Hub) Run(ctx context.Context) error {
	for wait.For(ctx, h.vacated) {
		for h.counts.vacancies.Load() > 0 && wait.Sleep(ctx, sweepInterval) {
			h.sweep()
		}
	}
	return nil
}

func (h *Hub) sweep() {
	before := time.Since(h.startTime) - UnsubscribeDelay
	for i := range h.shards {
		for more := true; more; {
			more = h.sweepShard(&h.shards[i], before)
		}
	}
}

// sweepShard removes topics without members since the given time. Topics without a
// confirmation are left to [Hub.Confirm]. Otherwise, a late confirmation could be taken
// for that of a later subscription. It makes one step, and reports whether more topics may be due.
func (h *Hub) sweepShard(sh *shard, before time.Duration) (more bool) {
	sh.mu.Lock()
	defer sh.mu.Unlock()

	n := 0
	for n < min(len(sh.vacant), stepSize) && sh.vacant[n].since <= before {
		t, since := sh.vacant[n].topic, sh.vacant[n].since
		n++
		stillVacant := len(t.members) == 0 && t.vacant == since
		if stillVacant && t.confirmed && sh.topics[t.name] == t {
			h.forget(sh, t)
		}
	}
	if n == 0 {
		return false
	}

	h.counts.vacancies.Add(-int64(n))
	clear(sh.vacant[:n])
	sh.vacant = sh.vacant[n:]
	if len(sh.vacant) == 0 {
		sh.vacant = nil
	}
	return n == stepSize
}
