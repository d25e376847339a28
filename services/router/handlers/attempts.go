package handlers

import (
	"context"
	"errors"
	"time"

	"github.com/skein-mesh/skein/internal/wait"
	"github.com/skein-mesh/skein/services/router/handlers/internal/webhook"
	"github.com/skein-mesh/skein/services/router/internal/schedule"
)

// Pauses between the attempts of a call that finds no connection.
const (
	firstResend = 10 * time.Millisecond
	maxResend   = 250 * time.Millisecond
)

// send makes the attempts of a call, so that a restart of the backend loses no push. The time without a
// connection counts as a wait, and each attempt has the whole timeout.
func (r call) send(ctx context.Context, b *backend, c *schedule.Call, attempt func(context.Context) error) (resent bool, err error) {
	backoff := wait.Backoff{First: firstResend, Max: maxResend, Shorter: 0.5}
	for {
		err = r.timed(ctx, b, c, attempt)
		unsent := err != nil && errors.As(err, new(webhook.UnsentError))
		b.unreachable.Store(unsent)
		pause := backoff.Next()
		if !unsent || !r.kind.Resent || time.Until(c.Latest) < pause || !wait.Sleep(ctx, pause) {
			return resent, err
		}
		resent = true
		r.extend()
	}
}

// maxOverdue limits the time for which a router waits for a response after its timeout.
const maxOverdue = time.Minute

// timed makes one attempt. A burst can reach a small backend before any response shows its size. Over HTTP,
// the backend knows no deadline, and stores these messages late. So the router keeps waiting for their
// broadcasts while the backend catches up, unless their clients repeat them.
func (r call) timed(ctx context.Context, b *backend, c *schedule.Call, attempt func(context.Context) error) error {
	if !c.Live || !b.overHTTP {
		ctx, cancel := context.WithTimeout(ctx, c.Timeout)
		defer cancel()
		return attempt(ctx)
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	timer := time.AfterFunc(c.Timeout, func() {
		defer cancel(context.DeadlineExceeded)
		for end := time.Now().Add(maxOverdue); time.Now().Before(end) && b.queue.overdue(c); {
			select {
			case <-time.After(c.Timeout):
			case <-ctx.Done():
				return
			case <-r.calls.stopping:
				return
			}
		}
	})
	defer timer.Stop()
	return attempt(ctx)
}
