package uplink

import (
	"fmt"
	"maps"
	"slices"
	"testing"

	"pgregory.net/rapid"
)

func TestOnlyTopicsWithANewOwnerAreRegisteredAgain(t *testing.T) {
	b := newBench(t)
	ids := []string{"a", "b", "c", "d"}
	before, after := viewOf(ids...), viewOf(ids[1:]...)
	var streams []*stream
	for _, id := range ids {
		streams = append(streams, b.attach(id, before))
	}
	want := map[string]int{}
	for i := range 3 * stepTopics {
		topic := fmt.Sprint("room:", i)
		b.core.interests.subscribe(topic)
		if owner := decodeView(after).ring.Owner(topic); decodeView(before).ring.Owner(topic) != owner {
			want[owner]++
		}
	}
	for _, s := range streams {
		s.carryAll()
		s.ackInterest(before.GetHash())
		s.added = 0
	}
	for _, s := range streams {
		s.report(after)
	}
	for _, s := range streams {
		if s.carryAll(); s.added != want[s.stream.id] {
			t.Errorf("%s received %d topics, want %d", s.stream.id, s.added, want[s.stream.id])
		}
	}
}

// Views change, and topics come and go, between any two steps of an announcement.
func TestInterruptedAnnouncementsEndWithTheRightInterests(t *testing.T) {
	ids := []string{"a", "b", "c", "d"}
	var names []string
	for i := range 2*stepTopics + 500 {
		names = append(names, fmt.Sprint("room:", i))
	}
	rapid.Check(t, func(rt *rapid.T) {
		b := newBench(rt)
		c, streams := b.core, map[string]*stream{}
		for _, topic := range names {
			c.interests.topics.add(topic)
		}
		for _, id := range ids {
			streams[id] = b.attach(id, viewOf(ids...))
		}
		for range 8 {
			switch rapid.IntRange(0, 4).Draw(rt, "action") {
			case 0, 1:
				next := decodeView(viewOf(rapid.SliceOfDistinct(rapid.SampledFrom(ids), rapid.ID).Draw(rt, "view")...))
				for _, s := range streams {
					s.stream.view = next
				}
				c.elect(&b.fx)
			case 2:
				c.interests.announceStep()
			case 3:
				for _, topic := range names[rapid.IntRange(0, 100).Draw(rt, "first"):][:50] {
					if slices.Contains(*c.interests.topics.bucket(topic), topic) {
						c.interests.unsubscribe(topic)
					} else {
						c.interests.subscribe(topic)
						delete(c.interests.pending, topic) // its join is confirmed
					}
				}
			default:
				id := rapid.SampledFrom(ids).Draw(rt, "router")
				streams[id] = b.attach(id, viewOf(ids...))
			}
		}
		c.announceRest()
		for id, s := range streams {
			want := map[string]bool{}
			for topic := range c.interests.topics.all() {
				if c.fleet.adopted.ring.Owner(topic) == id {
					want[topic] = true
				}
			}
			if s.carryAll(); !maps.Equal(s.interests, want) {
				rt.Fatalf("%s has %d interests, want %d", id, len(s.interests), len(want))
			}
		}
	})
}
