package solo

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/skein-mesh/skein/internal/wait"
)

// Stalls decides which publishes a stop of one server must accept, although its clients are gone. The stop waits
// for handlers, and they may wait for their publishes. These look like those of any other backend, which should
// retry with the next process. But only the first kind keeps the calls of handlers from ending.
type Stalls struct {
	Patience time.Duration // without the end of any call
	stalled  atomic.Bool   // so later publishes need not wait
}

// maxHold limits the wait of a publish, as a multiple of the patience, because its handler has a timeout.
const maxHold = 4

// stallInterval is the time between two looks at the calls.
const stallInterval = 20 * time.Millisecond

// RunningCalls are the calls of handlers.
type RunningCalls interface {
	Busy() bool
	Ended() uint64
}

// WaitsFor holds a publish while calls keep ending. It reports whether some are still running after that.
func (s *Stalls) WaitsFor(ctx context.Context, calls RunningCalls) bool {
	began := time.Now()
	for ended, progress := calls.Ended(), began; calls.Busy(); {
		if now := calls.Ended(); now != ended {
			ended, progress = now, time.Now()
		}
		if time.Since(progress) >= s.Patience {
			s.stalled.Store(true)
		}
		if s.stalled.Load() || time.Since(began) >= maxHold*s.Patience {
			return true
		}
		if !wait.Sleep(ctx, stallInterval) {
			break
		}
	}
	return false
}
