package hub_test

import (
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/skein-mesh/skein/internal/testkit"
	"github.com/skein-mesh/skein/pkg/channel"
)

// ending reports when its channel ends.
type ending struct {
	*listener

	failed func()
}

func (*ending) Subscribed(error) {}

func (e *ending) Failed() { e.failed() }

func TestEndsOfChannelsAreSpread(t *testing.T) {
	for _, c := range []struct{ topics, channels, seconds, peak int }{
		{10_000, 1, 3, 3334},
		{60_000, 1, 10, 6668},
		{1, 10_000, 3, 3334},
		{1, 100_000, 10, 10_002},
	} {
		testkit.Bubble(t, func(t *testing.T) {
			h, _ := newHub(t)
			var mu sync.Mutex
			began, bySecond := time.Now(), map[time.Duration]int{}
			failed := func() {
				mu.Lock()
				defer mu.Unlock()
				bySecond[time.Since(began)/time.Second]++
			}
			for i := range c.topics {
				topic := fmt.Sprint("t", i)
				for n := range uint64(c.channels) {
					e := &ending{listen(n), failed}
					e.AwaitsHistory = true
					h.Join(topic, e)
				}
				h.Confirm(topic, nil)
				h.Deliver(channel.Broadcast{Topic: topic, Position: channel.Position{Epoch: 1}})
			}
			time.Sleep(time.Minute) // virtual time
			mu.Lock()
			defer mu.Unlock()
			total, peak := 0, 0
			for _, n := range bySecond {
				total, peak = total+n, max(peak, n)
			}
			if total != c.topics*c.channels || len(bySecond) != c.seconds || peak > c.peak {
				t.Errorf("%+v: %d channels end in %d s, up to %d in one", c, total, len(bySecond), peak)
			}
		})
	}
}
