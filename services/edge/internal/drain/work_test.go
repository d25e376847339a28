package drain

import (
	"context"
	"testing"
	"time"

	"github.com/skein-mesh/skein/internal/testkit"
)

func TestStopWaitsForWorkUpToItsLimit(t *testing.T) {
	const limit = 20 * time.Second
	for _, c := range []struct {
		work, want time.Duration
		left       int
	}{{0, 0, 0}, {7 * time.Second, 7 * time.Second, 0}, {time.Hour, limit, 1}} {
		testkit.Bubble(t, func(t *testing.T) {
			e, began := newEdge(t, Config{Calls: limit}), time.Now()
			e.deps.Work = func() int {
				if time.Since(began) < c.work {
					return 1
				}
				return 0
			}
			e.add(1)
			stopped, stop := context.WithCancel(t.Context())
			stop()
			if err := e.Run(stopped); err != nil || time.Since(began) != c.want {
				t.Errorf("work of %s: returned %v after %s", c.work, err, time.Since(began))
			}
			if left := e.AwaitWork(); left != c.left || time.Since(began) != c.want {
				t.Errorf("work of %s: %d left after %s", c.work, left, time.Since(began))
			}
		})
	}
}

func TestStopKeepsTheListenerForLongPollClients(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		e := newEdge(t, Config{Wait: time.Minute})
		e.deps.NeedsListener = func() bool { return true }
		e.add(1)[0].unresponsive = true
		stopped, stop := context.WithCancel(t.Context())
		stop()
		done := make(chan error)
		go func() { done <- e.Run(stopped) }()
		if advance(maxListen - tick); !e.listens() || !e.refuses() {
			t.Errorf("listens: %t, refuses: %t", e.listens(), e.refuses())
		}
		if advance(tick); e.listens() {
			t.Error("the listener is still open")
		}
		<-done
	})
}

func TestBusyConnectionGetsTheTimeoutOfItsHandler(t *testing.T) {
	const spread = 20 * time.Second
	for _, c := range []struct{ timeout, call, earliest, latest time.Duration }{
		{5 * time.Second, 4500 * time.Millisecond, 4500 * time.Millisecond, 4600 * time.Millisecond},
		{5 * time.Second, time.Hour, 5 * time.Second, 6 * time.Second},
		{time.Minute, time.Hour, spread - time.Second, spread},
	} {
		inBubble(t, Config{Spread: spread, Timeout: c.timeout}, func(t *testing.T, e *edge) {
			busy, began := e.add(1)[0], time.Now()
			busy.set(func(c *conn) { c.busy = true })
			e.Set(Order, true)
			advance(c.call)
			busy.set(func(c *conn) { c.busy = false })
			advance(spread)
			if after := busy.closed.Sub(began); after < c.earliest || after > c.latest {
				t.Errorf("%+v: closed after %s", c, after)
			}
		})
	}
}
