package exchange_test

import (
	"fmt"
	"math"
	"testing"
	"time"

	"github.com/skein-mesh/skein/services/router/internal/ownership"
)

func TestBusiestTopics(t *testing.T) {
	b := newBench(t)
	two, _ := b.attach("two")
	one, _ := b.attach("one")
	b.announce(two, "room:1", "room:2")
	b.announce(one, "room:2")
	b.after(2 * ownership.ReleaseTimeout)
	if got := b.Traffic.Busiest(9); len(got) != 0 {
		t.Errorf("without messages: %v", got)
	}
	for range 20 { // seconds
		for _, topic := range []string{"room:1", "room:1", "room:1", "room:1", "room:2", "room:2", "room:2", "nobody"} {
			b.publish(topic)
		}
		b.after(time.Second)
	}
	want := []string{"room:2 3 6", "room:1 4 4", "nobody 1 0"}
	got := b.Traffic.Busiest(9)
	if len(got) != len(want) {
		t.Fatalf("got %v", got)
	}
	for i, topic := range got {
		if s := fmt.Sprintf("%s %.0f %.0f", topic.Topic, topic.Messages, topic.Deliveries); s != want[i] {
			t.Errorf("%d: got %s, want %s", i, s, want[i])
		}
	}
	if got := b.Traffic.Busiest(1); len(got) != 1 {
		t.Errorf("got %v instead of one topic", got)
	}
	b.after(20 * time.Second)
	if got := b.Traffic.Busiest(9); len(got) != 0 {
		t.Errorf("20 s later: %v", got)
	}
}

// With many messages, the numbers are estimates. The limits of this test are ten standard
// deviations wide.
func TestBusiestTopicsAmongManyMessages(t *testing.T) {
	b := newBench(t)
	e, _ := b.attach("e")
	b.announce(e)
	b.after(2 * ownership.ReleaseTimeout)
	const second = 20_000 // messages
	for range 10 {
		for i := range second {
			topic := fmt.Sprint("room:", i)
			if i%4 == 0 {
				topic = "busy"
			}
			b.publish(topic)
		}
		b.after(time.Second)
	}
	got := b.Traffic.Busiest(20)
	if len(got) != 20 || got[0].Topic != "busy" || math.Abs(got[0].Messages/second-0.25) > 0.06 {
		t.Errorf("got %v", got)
	}
}

func TestOwnTopics(t *testing.T) {
	b := newBench(t)
	one, _ := b.attach("one")
	two, _ := b.attach("two")
	b.announce(one, "room:1", "room:2")
	b.announce(two, "room:2", "room:3")
	if n := b.OwnTopics(); n != 3 {
		t.Errorf("%d topics, want 3", n)
	}
	b.lose(one)
	b.after(time.Minute)
	if n := b.OwnTopics(); n != 2 {
		t.Errorf("%d topics after an edge has left, want 2", n)
	}
}
