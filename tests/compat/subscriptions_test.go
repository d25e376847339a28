//go:build e2e

package compat

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/skein-mesh/skein/client"
	"github.com/skein-mesh/skein/tests/process"
)

// Routers before 0.7.0 cannot move a subscription, so a backend must learn of each restart in a mixed fleet.
func TestSubscriberLearnsOfEachRestartBesideAnEarlierRouter(t *testing.T) {
	t.Parallel()
	var earlier string
	for _, released := range releases(t) {
		if releaseOf(t, released) < 7 {
			earlier = released
		}
	}
	if earlier == "" {
		t.Skip("this release moves subscriptions")
	}
	f := startFleet(t, earlier, withHistory)
	c, err := client.New(f.grpc[:1], client.Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	var running sync.WaitGroup
	defer running.Wait()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	var notices atomic.Int64
	var latest atomic.Value
	running.Go(func() {
		s := client.Subscription{Topics: []string{"room:*"}, OnInterrupted: func(error) { notices.Add(1) }}
		for m, err := range c.Subscribe(ctx, s) {
			if err != nil {
				t.Error(err)
			}
			latest.Store(m.Event)
		}
	})
	receives := func(event string) {
		process.Eventually(t, process.Patience, "a message arrives after the "+event, func() bool {
			_, err := c.Publish(ctx, "room:1", event, nil)
			return err == nil && latest.Load() == event
		})
	}
	receives("start")
	serving, other := f.processes[0], f.processes[1]
	for _, step := range []struct {
		name     string
		router   *process.Process
		programs string
	}{
		{"upgrade", serving, current(t)},
		{"restart beside an earlier router", serving, current(t)},
		{"upgrade of the other router", other, current(t)},
		{"rollback", serving, earlier},
	} {
		notices.Store(0)
		step.router.Replace(step.programs)
		step.router.Restart(t)
		receives(step.name)
		if step.router == serving && notices.Load() == 0 {
			t.Errorf("%s: got no notice of a loss, want one", step.name)
		}
	}
}
