package exchange_test

import (
	"fmt"
	"sync"
	"testing"
	"time"

	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
	"github.com/skein-mesh/skein/services/router/internal/exchange"
	"github.com/skein-mesh/skein/services/router/internal/ownership"
)

// hook is an edge stream that calls a function for each message.
type hook struct {
	quiet

	deliver func(*meshv1.Broadcast)
}

func (h *hook) Deliver(b *meshv1.Broadcast) bool {
	if b.GetEvent() != "" {
		h.deliver(b)
	}
	return true
}

func hooked(t *testing.T, parallel bool, deliver func(*meshv1.Broadcast)) (*exchange.Exchange, *exchange.Edge) {
	x := exchange.New(exchange.Options{ID: "self", Now: func() time.Time { return time.Unix(1e9, 0) }, History: all, HistoryBytes: 1 << 16, Parallel: parallel})
	x.SetMembers([]*meshv1.Member{member("self", ready)})
	e, _, err := x.Attach(&meshv1.Hello{Id: "e"}, &hook{deliver: deliver})
	if err != nil {
		t.Fatal(err)
	}
	return x, e
}

func keyed(topic, key, site string) *meshv1.Publish {
	return &meshv1.Publish{Key: []byte(key), Site: site, Broadcast: &meshv1.Broadcast{Topic: topic, Event: "e"}}
}

func TestTwoTopicsAreOrderedAtTheSameTime(t *testing.T) {
	meet := make(chan struct{})
	x, _ := hooked(t, true, func(b *meshv1.Broadcast) {
		select {
		case meet <- struct{}{}:
		case <-meet:
		case <-time.After(time.Minute):
			t.Errorf("%s was delivered alone", b.GetTopic())
		}
	})
	var publishers sync.WaitGroup
	for i := range 2 {
		publishers.Go(func() { x.Publish(exchange.FromEdge, &quiet{}, keyed(topicName(i), "", "")) })
	}
	publishers.Wait()
}

// The race detector checks that the exchange guards the counters of this test.
func TestConcurrentCallsKeepTheOrderOfEachTopic(t *testing.T) {
	const callers, rounds = 4, 300
	for _, parallel := range []bool{true, false} {
		last, serial := map[string]*uint64{"a": new(uint64), "b": new(uint64), "c": new(uint64)}, 0
		x, e := hooked(t, parallel, func(b *meshv1.Broadcast) {
			if *last[b.GetTopic()]++; b.GetOffset() != *last[b.GetTopic()] {
				t.Errorf("out of order: %v", b)
			}
			if !parallel {
				serial++
			}
		})
		var calls sync.WaitGroup
		for caller := range callers {
			calls.Go(func() {
				for i := range rounds {
					for topic := range last {
						x.Publish(exchange.FromEdge, &quiet{}, keyed(topic, fmt.Sprint(caller, i), ""))
						e.Interest(&meshv1.Interest{Reset_: i%50 == 0, Add: []string{topic}})
						x.Histories.Read(t.Context(), &meshv1.ReadHistoryRequest{Topic: topic, Latest: 1})
					}
					x.Tick()
				}
			})
		}
		calls.Wait()
		if n := x.Stats().Floods; n != 3*callers*rounds {
			t.Errorf("%d deliveries", n)
		}
	}
}

func TestKeysOfOtherSitesCountForEachTopic(t *testing.T) {
	b := newBench(t)
	_, stream := b.attach("e")
	for i := range 2000 {
		b.Publish(exchange.FromSite, b, keyed(topicName(i%1000), "one key", "west"))
	}
	if len(stream.got) != 1000 {
		t.Errorf("%d deliveries", len(stream.got))
	}
}

// The first call after a pause can be a read, before any tick.
func TestRouterThatHungConfirmsNoCursor(t *testing.T) {
	now := time.Unix(1e9, 0)
	x := exchange.New(exchange.Options{ID: "self", Now: func() time.Time { return now }, History: all})
	x.SetMembers([]*meshv1.Member{member("self", ready)})
	before, _, _ := x.Histories.Read(t.Context(), &meshv1.ReadHistoryRequest{Topic: "t"})
	now = now.Add(ownership.HangTime)
	if page, _, _ := x.Histories.Read(t.Context(), &meshv1.ReadHistoryRequest{Topic: "t", Epoch: before.GetEpoch()}); page.GetComplete() {
		t.Errorf("got %v after %v", page, before)
	}
}
