//go:build e2e

package compat

import (
	"context"
	"fmt"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/skein-mesh/skein/client"
	"github.com/skein-mesh/skein/internal/wait"
	"github.com/skein-mesh/skein/tests/process"
)

// startBackend publishes numbers as events, and subscribes to them by a prefix. A prefix has no cursor, so only the
// move of the subscription can keep it complete. finish expects each number once, in the order of its topic.
func startBackend(t *testing.T, f *fleet) (finish func()) {
	t.Helper()
	const topics = 8 // so that each router owns some

	c, err := client.New(f.grpc, client.Options{APIKey: f.apiKey})
	if err != nil {
		t.Fatal(err)
	}
	var publisher, subscriber sync.WaitGroup
	t.Cleanup(func() {
		publisher.Wait()
		subscriber.Wait()
		_ = c.Close()
	})

	var subscribed atomic.Bool
	subscription := client.Subscription{
		Topics:        []string{"backend:*"},
		OnSubscribed:  func(string) { subscribed.Store(true) },
		OnInterrupted: func(err error) { t.Errorf("the subscription was interrupted: %v", err) },
	}

	var sent, received atomic.Int64
	listening, stopListening := context.WithCancel(t.Context())
	subscriber.Go(func() {
		next := map[string]int{}
		for m, err := range c.Subscribe(listening, subscription) {
			if err != nil || m.Event != strconv.Itoa(next[m.Topic]) {
				if listening.Err() == nil {
					t.Errorf("got the event %q in %q and %v, want %d", m.Event, m.Topic, err, next[m.Topic])
				}
				return
			}
			next[m.Topic]++
			received.Add(1)
		}
	})
	process.Eventually(t, process.Patience, "the backend has subscribed", subscribed.Load)

	publishing, stopPublishing := context.WithCancel(t.Context())
	publisher.Go(func() {
		for n := 0; publishing.Err() == nil; n++ {
			m := client.Message{Topic: fmt.Sprint("backend:", n%topics), Event: strconv.Itoa(n / topics)}
			m.IdempotencyKey = m.Event
			if _, err := c.PublishMessage(t.Context(), m); err != nil {
				t.Errorf("publish %d: %v", n, err)
				return
			}
			sent.Add(1)
			wait.Sleep(publishing, 10*time.Millisecond)
		}
	})

	return func() {
		t.Helper()
		defer stopListening()
		stopPublishing()
		publisher.Wait()

		process.Eventually(t, process.Patience, "the backend has received all its messages", func() bool {
			return received.Load() == sent.Load()
		})
		t.Logf("the backend has received %d messages", received.Load())
	}
}
