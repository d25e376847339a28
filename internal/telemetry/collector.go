package telemetry

import (
	"context"
	"errors"
	"sync"
	"time"
)

const (
	// flushTime is how long a stopping process waits for its last exports.
	flushTime = 2 * time.Second
	// shortFlushTime replaces it if the latest export has failed.
	shortFlushTime = 500 * time.Millisecond
	// failureTime is how long a failed export is reported if no other export follows it.
	failureTime = 5 * time.Minute
)

var errNoResponse = errors.New("the process stops, and the collector has not responded in time")

// collector is the receiver of one signal. It remembers the result of the latest export, and keeps a receiver that is
// down from delaying the stop of the process. All methods may be called concurrently.
type collector struct {
	// Static after construction.
	target    target
	optional  *optional
	abandoned context.Context // ends when a stopping process has waited long enough
	abandon   context.CancelFunc

	mu       sync.Mutex // guards the following fields
	failure  error      // of the latest export
	exported time.Time  // end of the latest export
}

func newCollector(ctx context.Context, signal string, to target) *collector {
	c := &collector{target: to, optional: optionalOf(signal, to)}
	c.abandoned, c.abandon = context.WithCancel(context.WithoutCancel(ctx)) //nolint:gosec // stop calls it
	return c
}

// send makes one export. Its error has none of the secrets in the headers for the collector.
func (c *collector) send(ctx context.Context, export func(context.Context) error) error {
	if c.abandoned.Err() != nil {
		return errNoResponse
	}

	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	unwatch := context.AfterFunc(c.abandoned, func() { cancel(errNoResponse) })
	defer unwatch()

	err := withoutHeaders(export(ctx))

	c.mu.Lock()
	defer c.mu.Unlock()
	c.failure, c.exported = err, time.Now()
	if n, partly := rejectedItems(err); partly && n <= 0 { // only a warning
		c.failure = nil
	}
	return err
}

// problem returns the error of the latest export, if that was recent. c is nil for a signal that is not exported.
func (c *collector) problem() error {
	if c == nil {
		return nil
	}

	c.mu.Lock()
	defer c.mu.Unlock()
	if time.Since(c.exported) >= failureTime {
		return nil
	}
	return c.failure
}

// stop sets the deadline for the exports in progress, and for all further ones.
func (c *collector) stop() {
	limit := flushTime
	if c.problem() != nil {
		limit = shortFlushTime
	}
	time.AfterFunc(limit, c.abandon)
}
