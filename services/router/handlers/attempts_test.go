package handlers

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/skein-mesh/skein/pkg/bubble"
	"github.com/skein-mesh/skein/services/router/internal/schedule"
)

func TestLateResponsesAreAwaitedOnlyWhileABackendCatchesUp(t *testing.T) {
	for name, c := range map[string]struct {
		work     time.Duration // of the only worker
		live     bool
		answered int64
		took     time.Duration
	}{
		"it catches up":           {2 * time.Second, true, 8, 16 * time.Second},
		"clients repeat the call": {2 * time.Second, false, 2, 5 * time.Second},
		"it hangs":                {time.Hour, true, 0, 5 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				b := &backend{overHTTP: true, queue: newQueue(func() schedule.Limits { return schedule.Limits{Calls: 8, Bytes: DefaultWaitBytes} })}
				var calls sync.WaitGroup
				var answered atomic.Int64
				began := time.Now()
				for i := range 8 {
					ticket := &schedule.Call{Live: c.live, Timeout: 5 * time.Second}
					b.queue.submit(ticket)
					calls.Go(func() {
						err := call{Proxy: &Proxy{}}.timed(t.Context(), b, ticket, func(ctx context.Context) error {
							select {
							case <-time.After(time.Duration(i+1) * c.work):
								answered.Add(1)
								b.queue.done(ticket, schedule.Answered)
								return nil
							case <-ctx.Done():
								return context.Cause(ctx)
							}
						})
						if err != nil && !errors.Is(err, context.DeadlineExceeded) {
							t.Error(err)
						}
					})
				}
				calls.Wait()
				if answered.Load() != c.answered || time.Since(began) != c.took {
					t.Errorf("%d calls were answered after %s", answered.Load(), time.Since(began))
				}
			})
		})
	}
}
