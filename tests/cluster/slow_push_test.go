package cluster

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	handlerv1 "github.com/skein-mesh/skein/proto/gen/skein/handler/v1"
)

// counting is [obedient], and counts its calls by event.
type counting struct {
	obedient

	mu    sync.Mutex
	calls map[string]int
}

func (h *counting) Push(ctx context.Context, req *handlerv1.PushRequest) (*handlerv1.PushResponse, error) {
	h.mu.Lock()
	h.calls[req.GetEvent()]++
	h.mu.Unlock()
	return h.obedient.Push(ctx, req)
}

func (h *counting) count(event string) int {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.calls[event]
}

// afterFirstTimeout runs f when a push with a key, for which the handler needs 40 s, has had its timeout. retry
// repeats that push on a client.
func afterFirstTimeout(t *testing.T, topic string, f func(c *fleet, both []*client, retry func(*client) string)) {
	t.Helper()
	run(t, size{edges: 2, routers: 2, seed: 5, more: handled()}, func(c *fleet) {
		handler := &counting{calls: map[string]int{}}
		defer c.network.serveHandler(handler)()
		time.Sleep(2 * time.Second) // virtual time: until the routers connect again
		both := c.joined(topic)
		payload := `{"_skein":{"key":"k"},` + responseWith(numbered(1))[1:]
		retry := func(sender *client) string { return sender.send(topic, "40s", payload) }
		if status := both[0].wait(retry(both[0])); status != "error" {
			t.Fatalf("the first reply has the status %s", status)
		}
		time.Sleep(100 * time.Millisecond) // virtual time
		f(c, both, retry)
		time.Sleep(time.Minute) // virtual time
		if got := both[1].numbers(topic, "m"); !slices.Equal(got, []int{1}) || handler.count("40s") != 1 {
			t.Errorf("the reader received %v after %d calls", got, handler.count("40s"))
		}
	})
}

func TestTheRetryOfASlowPushReceivesItsReply(t *testing.T) {
	for _, topic := range []string{"kept:1", "live:1"} {
		t.Run(topic, func(t *testing.T) {
			afterFirstTimeout(t, topic, func(_ *fleet, both []*client, retry func(*client) string) {
				ref := retry(both[0])
				time.Sleep(41 * time.Second) // virtual time
				got := both[0].order(topic)[1:]
				if want := []string{`m {"n":1}`, "reply " + ref}; !slices.Equal(got, want) {
					t.Errorf("the sender received %q, want %q", got, want)
				}
			})
		})
	}
}

func TestPlainPushesBehindASlowOneOutliveTheirChannel(t *testing.T) {
	const topic = "kept:1"
	run(t, size{edges: 2, routers: 2, seed: 5, more: handled()}, func(c *fleet) {
		defer c.network.serveHandler(obedient{})()
		time.Sleep(2 * time.Second) // virtual time: until the routers connect again
		both := c.joined(topic)
		for i, work := range []string{"40s", "0s", "0s"} {
			both[0].send(topic, work, responseWith(numbered(i+1)))
		}
		both[0].send(topic, "phx_leave", "{}")

		time.Sleep(time.Minute) // virtual time
		if got, want := both[1].numbers(topic, "m"), []int{1, 2, 3}; !slices.Equal(got, want) {
			t.Errorf("the reader received %v, want %v", got, want)
		}
	})
}

func TestARetryHoldsNoJoinOrLeaveForLongerThanItsTimeout(t *testing.T) {
	const topic = "kept:1"
	for _, event := range []string{"phx_leave", "phx_join"} {
		t.Run(event, func(t *testing.T) {
			afterFirstTimeout(t, topic, func(_ *fleet, both []*client, retry func(*client) string) {
				retry(both[0])
				time.Sleep(7 * time.Second) // virtual time
				ref := both[0].send(topic, event, `{"reply":{}}`)
				time.Sleep(5 * time.Second) // virtual time
				if status := both[0].reply(ref); status != "ok" {
					t.Errorf("got the status %q", status)
				}
			})
		})
	}
}

func TestASlowPushDoesNotDelayTheStopOfItsEdge(t *testing.T) {
	var took [2]time.Duration
	for i, slow := range []bool{false, true} {
		t.Run(fmt.Sprint("slow=", slow), func(t *testing.T) {
			afterFirstTimeout(t, "kept:1", func(c *fleet, both []*client, retry func(*client) string) {
				retry(both[0])
				time.Sleep(map[bool]time.Duration{false: time.Minute, true: time.Second}[slow]) // virtual time
				began := time.Now()
				c.edges[0].end(t)
				took[i] = time.Since(began)
			})
		})
	}
	if took[1] > took[0]+5*time.Second {
		t.Errorf("the stop took %s, and %s without a push", took[1], took[0])
	}
}
