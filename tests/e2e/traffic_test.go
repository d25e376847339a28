//go:build e2e

package e2e

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/skein-mesh/skein/tests/process"
	"github.com/skein-mesh/skein/tests/traffic"
)

// startTraffic publishes 500 messages per second to clients of all edges, until [finish]
// is called. flags are additional flags of skein verify.
func startTraffic(t *testing.T, f *fleet, flags ...string) *traffic.Traffic {
	t.Helper()
	var edges []string
	for _, e := range f.edges {
		url := "ws://" + e.listen
		if e.tls != nil {
			url = "wss://" + e.listen
		}
		edges = append(edges, url)
	}
	return traffic.Start(t, append(flags, "--edge", strings.Join(edges, ","), "--router", strings.Join(f.grpc(), ","), "--rate", "500")...)
}

// finish stops publishing, and checks that every message was acknowledged and arrived
// once and in order, and that all sockets stayed open.
func finish(t *testing.T, tr *traffic.Traffic) {
	t.Helper()
	if r := tr.Finish(t); !r.OK || r.Acknowledged < r.Published || r.Reconnects > 0 {
		t.Errorf("%s; %d of %d messages acknowledged, %d reconnects", r.Summary, r.Acknowledged, r.Published, r.Reconnects)
	}
}

func TestRollingRestartOfRoutersLosesNoMessage(t *testing.T) {
	t.Parallel()
	f := startFleet(t)
	tr := startTraffic(t, f)
	pass(t, 2*time.Second)
	for _, r := range f.routers {
		r.Restart(t)
		pass(t, 2*time.Second)
	}
	finish(t, tr)
}

// TestCrashOfTheOwner in tests/cluster checks how soon it resumes.
func TestDeliveryResumesAfterRouterCrash(t *testing.T) {
	t.Parallel()
	f := startFleet(t)
	const topics = 30
	var mu sync.Mutex
	latest := map[string]time.Time{}
	subscriber := connect(t, f.edges[1], func(m message) {
		mu.Lock()
		defer mu.Unlock()
		latest[m.Topic] = time.Now()
	})
	publisher := connect(t, f.edges[0], nil)
	victim := f.owner(t, "room:0")
	owned := 0
	for i := range topics {
		topic := fmt.Sprintf("room:%d", i)
		subscriber.join(t, topic)
		publisher.join(t, topic)
		if f.owner(t, topic) == victim {
			owned++
		}
	}
	stop := pushSteadily(t, publisher, topics)
	defer stop()
	process.Eventually(t, process.Patience, "every topic delivers", func() bool {
		mu.Lock()
		defer mu.Unlock()
		return len(latest) == topics
	})

	victim.Signal(t, syscall.SIGKILL)
	killed := time.Now()
	process.Eventually(t, process.Patience, "every topic delivers again", func() bool {
		mu.Lock()
		defer mu.Unlock()
		for _, at := range latest {
			if at.Before(killed.Add(100 * time.Millisecond)) { // ignores messages that were already in transit
				return false
			}
		}
		return true
	})
	t.Logf("%d of %d topics were owned by the killed router; all deliver again after %s", owned, topics, time.Since(killed).Round(time.Millisecond))
	victim.Start(t)
	publisher.stays(t, "the publisher")
	subscriber.stays(t, "the subscriber")
}

// pushSteadily pushes to every topic every 20 ms, and ignores the replies.
func pushSteadily(t *testing.T, c *client, topics int) (stop func()) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	var done sync.WaitGroup
	done.Go(func() {
		tick := time.NewTicker(20 * time.Millisecond)
		defer tick.Stop()
		for ctx.Err() == nil {
			for i := range topics {
				_ = c.request(fmt.Sprintf("room:%d", i), "n", struct{}{}, nil) // the test detects a closed socket elsewhere
			}
			<-tick.C
		}
	})
	return func() { cancel(); done.Wait() }
}

// pass waits while messages are published.
func pass(t *testing.T, d time.Duration) {
	t.Helper()
	select {
	case <-time.After(d):
	case <-t.Context().Done():
	}
}
