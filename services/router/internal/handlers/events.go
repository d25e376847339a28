package handlers

import (
	"context"
	"time"

	"github.com/skein-mesh/skein/internal/wait"
	handlerv1 "github.com/skein-mesh/skein/proto/gen/skein/handler/v1"
)

const (
	// maxEventsTimeout is the longest time that a presence instance can ask for.
	maxEventsTimeout = eventsTimeout + time.Minute
	// eventsMargin is how much longer that instance waits, so that it gets the router's error.
	eventsMargin = 2 * time.Second
)

// events forwards a batch of events. After a timeout, the presence instance requests more time for the next attempt,
// so that a slow event can succeed, and its copies do not pile up in the backend.
func (c call) events(ctx context.Context) error {
	if asked := c.edge.Timeout - eventsMargin; asked > c.timeout {
		limited, cancel := context.WithCancel(ctx)
		defer cancel()

		// A router that stops waits only for the usual timeout.
		go func() {
			defer cancel()
			if wait.Sleep(limited, eventsTimeout) {
				wait.For(limited, c.gate.stopping)
			}
		}()

		ctx = limited
		c.timeout = min(asked, maxEventsTimeout)
	}

	return c.forward(ctx, &handlerv1.HandleEventsResponse{})
}
