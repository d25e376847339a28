package solo

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/skein-mesh/skein/internal/wait"
)

// Stalls decides whether a single server that is stopping accepts a publish, although its clients are gone. Two
// kinds of publishes arrive then:
//
//   - A handler publishes while it serves a call. The stop waits for that call, and a rejected publish would fail
//     it, so the server must accept the publish.
//   - Any other part of the backend publishes. No client would receive the message, so the server should reject it,
//     and the backend retries with the next process.
//
// The two kinds look the same, but they have different effects when the server holds them back. Holding a handler's
// publish keeps its call from ending. So if all calls end meanwhile, the publish was of the second kind. If the calls
// stall, it may be of the first.
type Stalls struct {
	// Patience is how long no call may end before the calls count as stalled.
	Patience time.Duration
	// stalled stays true once the calls have stalled, so that later publishes are accepted without a wait.
	stalled atomic.Bool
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

// WaitsFor holds a publish for as long as handler calls keep ending. It returns true if a call may be waiting for
// this publish, and false if all calls have ended without it or ctx has ended.
func (s *Stalls) WaitsFor(ctx context.Context, calls RunningCalls) bool {
	began := time.Now()
	ended, progress := calls.Ended(), began
	for calls.Busy() {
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
