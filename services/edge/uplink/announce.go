package uplink

import (
	"hash/maphash"
	"slices"

	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
)

// An announcement replaces the interests of this edge at a router with all topics that
// the router owns. With many topics, this takes longer than publishes may wait for the
// core's lock. The announcement is therefore divided into steps, and the lock is free
// between them. Topics that are added or removed during an announcement are sent
// immediately. The announcement may repeat an added topic. The result is the same in
// any order.

// stepTopics is the approximate maximum number of topics that one step announces. A
// step always completes its last bucket.
const stepTopics = 1000

// buckets is the number of parts of the topics. An announcement continues with the next
// bucket.
const buckets = 1024

// topics is a set in buckets.
type topics struct {
	seed    maphash.Seed
	buckets [buckets][]string // sorted; a map needs twice the memory
	count   int
}

func newTopics() topics { return topics{seed: maphash.MakeSeed()} }

func (t *topics) bucket(topic string) *[]string {
	return &t.buckets[maphash.String(t.seed, topic)%buckets]
}

func (t *topics) empty() bool {
	return !slices.ContainsFunc(t.buckets[:], func(b []string) bool { return len(b) > 0 })
}

func (t *topics) add(topic string) {
	b := t.bucket(topic)
	if i, found := slices.BinarySearch(*b, topic); !found {
		*b = slices.Insert(*b, i, topic)
		t.count++
	}
}

// remove reports whether topic was in the set.
func (t *topics) remove(topic string) bool {
	b := t.bucket(topic)
	i, found := slices.BinarySearch(*b, topic)
	if !found {
		return false
	}
	t.count--
	if *b = slices.Delete(*b, i, i+1); len(*b) == 0 {
		*b = nil
	}
	return true
}

// announceAll starts an announcement to every router. The caller holds mu, and must
// call [core.announceRest] after it has released mu.
func (c *core) announceAll() {
	for _, p := range c.streams {
		p.beginAnnouncement()
	}
	c.announceStep()
}

// announceTo is announceAll for one router.
func (c *core) announceTo(p *routerStream) {
	p.beginAnnouncement()
	c.announceStep()
}

// beginAnnouncement restarts the announcement with the first bucket.
func (p *routerStream) beginAnnouncement() { p.bucket, p.announced, p.waiting = 0, 0, nil }

// announceRest completes all announcements. The caller must not hold mu.
func (c *core) announceRest() {
	for more := true; more; {
		c.mu.Lock()
		more = c.announceStep()
		c.mu.Unlock()
	}
}

// announceStep announces the next topics to the routers that have received the fewest
// buckets. It reports whether an announcement is incomplete. The caller holds mu.
func (c *core) announceStep() (more bool) {
	first, until := buckets, buckets
	for _, p := range c.streams {
		first = min(first, p.bucket)
	}
	for _, p := range c.streams {
		if p.bucket > first {
			until = min(until, p.bucket) // from this bucket on, both routers receive the same topics
		}
	}
	if first == buckets {
		return false
	}
	owned, next := make(map[string][]string, len(c.streams)), first
	for n := 0; next < until && n < stepTopics; next++ {
		for _, topic := range c.topics.buckets[next] {
			owner := c.adopted.ring.Owner(topic)
			owned[owner] = append(owned[owner], topic)
			n++
		}
	}
	for _, p := range c.streams {
		if p.bucket == first {
			c.announce(p, owned[p.id], next)
		}
		more = more || p.bucket < buckets
	}
	return more
}

// announce sends the topics of the buckets before next to p.
func (c *core) announce(p *routerStream, topics []string, next int) {
	begins, complete := p.bucket == 0, next == buckets
	p.bucket = next
	if !begins && !complete && len(topics) == 0 {
		return
	}
	seq := p.step(&meshv1.Interest{View: c.adopted.hash, Reset_: begins, Complete: complete, Add: topics})
	for _, topic := range topics {
		if w := c.pending[topic]; w != nil {
			p.waiting = append(p.waiting, waiting{seq, topic, w})
		}
	}
	if complete {
		p.announced = seq
	}
}
