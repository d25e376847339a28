package uplink

import (
	"fmt"
	"testing"
)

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
