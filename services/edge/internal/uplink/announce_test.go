package uplink

import (
	"fmt"
	"iter"
	"maps"
	"testing"
)

func (t *topicSet) all() iter.Seq[string] {
	return func(yield func(string) bool) {
		for _, b := range t.buckets {
			for _, topic := range b {
				if !yield(topic) {
					return
				}
			}
		}
	}
}

// An announcement of 100,000 topics must not hold the core's lock for long, because
// every publish waits for it.
func TestAnnouncementReleasesTheLock(t *testing.T) {
	b := newBench(t)
	v := viewOf("a", "b")
	streams := []*stream{b.attach("a", v), b.attach("b", v)}
	for i := range 5 * stepTopics {
		b.core.interests.subscribe(fmt.Sprint("room:", i))
	}
	for _, s := range streams {
		s.carryAll()
	}
	step := func(announce func() bool) bool {
		b.core.mu.Lock()
		defer b.core.mu.Unlock()
		return announce()
	}
	steps := 1
	for more := step(func() bool { b.core.interests.announceAll(b.core.fleet.adopted.ring); return true }); more; more = step(b.core.interests.announceStep) {
		announced := 0
		for _, s := range streams {
			s.taken = s.stream.out.Take(s.taken)
			for _, it := range s.taken {
				announced += len(it.interest.GetAdd())
			}
			s.carryAll()
		}
		if announced > 2*stepTopics {
			t.Fatalf("%d topics were announced under one lock", announced)
		}
		b.core.interests.unsubscribe(fmt.Sprint("room:", steps)) // the topic may be announced already
		b.core.interests.subscribe(fmt.Sprint("new:", steps))
		if steps == 3 {
			streams[1].end() // the announcement restarts with another view
			streams[1] = b.attach("b", v)
		}
		steps++
	}
	if steps < 4 {
		t.Errorf("%d steps", steps)
	}
	for _, s := range streams {
		s.carryAll()
		want := map[string]bool{}
		for topic := range b.core.interests.topics.all() {
			if b.core.fleet.adopted.ring.Owner(topic) == s.stream.id {
				want[topic] = true
			}
		}
		if !maps.Equal(s.interests, want) {
			t.Errorf("%s has %d interests, want %d", s.stream.id, len(s.interests), len(want))
		}
		if s.stream.announcedStep == 0 || s.stream.announcedStep > s.last {
			t.Errorf("the announcement to %s ends with step %d of %d", s.stream.id, s.stream.announcedStep, s.last)
		}
	}
}

// With 20 routers, the edge receives a view change 20 times. It must announce its
// topics only once, because the announcement locks the core.
func TestAViewChangeAnnouncesEachTopicOnce(t *testing.T) {
	b := newBench(t)
	var ids []string
	for i := range 20 {
		ids = append(ids, fmt.Sprintf("r%02d", i))
	}
	before, after := viewOf(ids...), viewOf(ids[:19]...)
	var streams []*stream
	for _, id := range ids {
		streams = append(streams, b.attach(id, before))
	}
	const topics = 2000
	for i := range topics {
		b.core.interests.subscribe(fmt.Sprint("room:", i))
	}
	for _, s := range streams {
		s.carryAll()
	}
	announced, joins := 0, 0
	for _, s := range streams[:19] {
		s.report(after)
	}
	for _, s := range streams[:19] {
		for _, it := range s.stream.out.Take(nil) {
			announced += len(it.interest.GetAdd())
			s.last = it.interest.GetSeq()
		}
		s.ackInterest(after.GetHash())
	}
	for _, err := range b.confirmed {
		if err == nil {
			joins++
		}
	}
	if announced != topics || joins != topics {
		t.Errorf("%d topics were announced and %d joins confirmed, want %d each", announced, joins, topics)
	}
}

func BenchmarkAnnounceStep(b *testing.B) {
	c := newBench(b)
	v := viewOf("a", "b", "c")
	for _, id := range []string{"a", "b", "c"} {
		c.attach(id, v)
	}
	for i := range 100_000 {
		c.core.interests.subscribe(fmt.Sprint("room:", i))
	}
	clear(c.core.interests.pending) // all joins are confirmed
	for b.Loop() {
		for _, p := range c.core.fleet.streams {
			p.out.Take(nil)
			if p.nextBucket == buckets {
				p.restart()
			}
		}
		c.core.interests.announceStep()
	}
}
