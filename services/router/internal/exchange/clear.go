package exchange

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/skein-mesh/skein/pkg/channel"
	"github.com/skein-mesh/skein/pkg/ring"
)

// Clear removes the messages of a topic that this router orders, and returns its head. After an error, the
// caller may try again.
func (h *Histories) Clear(ctx context.Context, topic string) (channel.Position, error) {
	type result struct {
		head channel.Position
		err  error
	}
	done := make(chan result, 1)
	var began bool
	h.inGroup(ring.Group(topic), func() {
		// Another site has acknowledged its publishes, so they must not enter the history afterwards.
		if h.opts.Bridge == nil || !h.routes.Holds(topic) {
			began = h.logs.Clear(topic, func(head channel.Position, err error) { done <- result{head, err} })
		}
	})
	if !began {
		return channel.Position{}, errors.New("no router has the history of the topic now")
	}

	select {
	case <-ctx.Done():
		return channel.Position{}, fmt.Errorf("the history store has not responded: %w", ctx.Err())
	case r := <-done:
		if r.err != nil {
			return channel.Position{}, fmt.Errorf("the history store failed: %w", r.err)
		}
		return r.head, h.awaitDeliveries(ctx, topic)
	}
}

// awaitDeliveries waits for a fence. Otherwise a client that joins later could receive a removed message that is still
// on the way to its edge. A fence also ends after a timeout, so this checks who has returned it.
func (h *Histories) awaitDeliveries(ctx context.Context, topic string) error {
	ended := make(chan []string, 1)
	var fence uint64

	h.begin()
	h.fences.Begin(h.now(), func() { ended <- h.edges.Behind(topic, fence) })
	fence = h.edges.LastFence()
	h.commit()

	select {
	case <-ctx.Done():
		return fmt.Errorf("an edge or a router has not responded: %w", ctx.Err())
	case behind := <-ended:
		if len(behind) > 0 {
			return fmt.Errorf("slow or unreachable edges may still deliver the messages: %s", strings.Join(behind, ", "))
		}
		return nil
	}
}
