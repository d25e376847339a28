package queue

import (
	"fmt"
	"testing"
	"time"

	"github.com/skein-mesh/skein/internal/testkit"
)

func TestControl(t *testing.T) {
	const size, capacity, steps = 1000, 20, 1000 // a step takes 10 ms
	for name, tt := range map[string]struct {
		offered, topics, pause int
		rejects, quietSuffers  bool
	}{
		"at the capacity":          {offered: capacity - 1, topics: 1},
		"the consumer pauses":      {offered: 1, topics: 1, pause: 150},
		"one busy topic":           {offered: 5 * capacity, topics: 1, rejects: true},
		"many busy topics":         {offered: 5 * capacity, topics: 200, rejects: true},
		"a topic for each message": {offered: 5 * capacity, topics: 1 << 30, rejects: true, quietSuffers: true},
	} {
		t.Run(name, func(t *testing.T) {
			testkit.Bubble(t, func(t *testing.T) {
				c, queued, handled, rejected := Congestion{Limit: 64 << 20}, 0, 0, false
				offer := func(topic string) bool {
					ok := c.Admits(topic, size)
					if ok {
						c.Add(size)
						queued++
					}
					return ok
				}
				for step := range steps {
					for i := range tt.offered {
						rejected = !offer(fmt.Sprint((step*tt.offered+i)%tt.topics)) || rejected
					}
					if step%50 == 0 && !offer("quiet") && !tt.quietSuffers {
						t.Fatalf("step %d: the quiet topic was rejected", step)
					}
					time.Sleep(10 * time.Millisecond) // virtual time
					if n := min(queued, capacity); step < 100 || step >= 100+tt.pause {
						c.Done(n * size)
						queued, handled = queued-n, handled+n
					}
					if queued > 200*capacity {
						t.Fatalf("step %d: the queue has more than two seconds of work", step)
					}
				}
				if rejected != tt.rejects || handled < min(tt.offered, capacity)*steps {
					t.Errorf("rejected: %t, handled %d", rejected, handled)
				}
			})
		})
	}
}

func TestLargeMessagesLeaveRoomForQuietTopics(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		c := Congestion{Limit: 4 * minWindow}
		c.Add(c.Limit)
		c.Done(1)

		const large = 2 * minWindow
		if !c.Admits("first", large) {
			t.Error("the first message of a topic was rejected")
		}

		for i := range 40 {
			c.Admits(fmt.Sprint("busy", i), minWindow/3)
		}
		if !c.Admits("quiet", 100) {
			t.Error("the quiet topic was rejected")
		}
	})
}
