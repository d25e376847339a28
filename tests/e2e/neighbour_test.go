//go:build e2e

package e2e

import (
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/skein-mesh/skein/tests/process"
)

// neighbour is a pair of normal clients at the attacked edge. They exchange a message
// every 20 ms, and measure the delays.
type neighbour struct {
	sender, receiver *client
	stop             chan struct{}
	done             sync.WaitGroup

	mu       sync.Mutex
	trips    []time.Duration
	received []string // payloads
}

const neighbourTopic = "room:neighbour"

func newNeighbour(t *testing.T, e *edge) *neighbour {
	t.Helper()
	n := &neighbour{stop: make(chan struct{})}
	n.receiver = connect(t, e, func(m message) {
		n.mu.Lock()
		defer n.mu.Unlock()
		n.received = append(n.received, string(m.Payload))
	})
	n.sender = connect(t, e, nil)
	n.receiver.join(t, neighbourTopic)
	n.sender.join(t, neighbourTopic)
	n.done.Go(func() { n.talk(t) })
	return n
}

func (n *neighbour) talk(t *testing.T) {
	t.Helper()
	tick := time.NewTicker(20 * time.Millisecond)
	defer tick.Stop()
	for i := 0; ; i++ {
		start := time.Now()
		if err := n.sender.push(neighbourTopic, "n", map[string]int{"n": i}); err != nil {
			t.Errorf("push of the neighbour: %v", err)
			return
		}
		n.mu.Lock()
		n.trips = append(n.trips, time.Since(start))
		n.mu.Unlock()
		select {
		case <-n.stop:
			return
		case <-tick.C:
		}
	}
}

// undisturbed stops the two clients, and fails the test if a message was lost, reordered
// or late.
func (n *neighbour) undisturbed(t *testing.T) {
	t.Helper()
	process.Eventually(t, process.Patience, "the neighbour sent enough messages", func() bool {
		n.mu.Lock()
		defer n.mu.Unlock()
		return len(n.trips) >= 50 || n.sender.err() != nil
	})
	close(n.stop)
	n.done.Wait()
	process.Eventually(t, process.Patience, "the neighbour receives every message once and in order", func() bool {
		n.mu.Lock()
		defer n.mu.Unlock()
		for i, payload := range n.received {
			if payload != fmt.Sprintf(`{"n":%d}`, i) {
				t.Fatalf("message %d is %s", i, payload)
			}
		}
		return len(n.received) == len(n.trips)
	})
	n.sender.stays(t, "the neighbour")
	n.receiver.stays(t, "the neighbour")
	slices.Sort(n.trips)
	t.Logf("%d round trips of the neighbour: median %s, longest %s", len(n.trips), n.trips[len(n.trips)/2], n.trips[len(n.trips)-1])
	if longest := n.trips[len(n.trips)-1]; longest > 5*time.Second { // too long on any machine
		t.Errorf("a message of the neighbour took %s", longest)
	}
}
