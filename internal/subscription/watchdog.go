package subscription

import (
	"context"
	"math"
	"sync/atomic"
	"time"

	"github.com/skein-mesh/skein/internal/wait"
)

// lastChance is the end of a silence, which begins only when the timer fires. A process that was suspended finds its
// timers expired before it has read the responses that have arrived meanwhile.
const lastChance = time.Second

// watchdog ends a stream on which no response arrives in time.
type watchdog struct {
	began time.Time
	timer *time.Timer
	due   atomic.Int64 // the time since began at which the awaited response is late
}

// newWatchdog returns a watchdog that awaits the first response.
func newWatchdog(ctx context.Context, silence time.Duration, end func()) *watchdog {
	w := &watchdog{began: time.Now()}
	w.due.Store(int64(silence))
	w.timer = time.AfterFunc(silence-lastChance, func() {
		if !wait.Sleep(ctx, lastChance) {
			return
		}

		late := int64(time.Since(w.began)) >= w.due.Load()
		if late {
			end()
		}
	})
	return w
}

func (w *watchdog) await(silence time.Duration) {
	w.due.Store(int64(time.Since(w.began) + silence))
	w.timer.Reset(silence - lastChance)
}

func (w *watchdog) stop() {
	w.due.Store(math.MaxInt64)
	w.timer.Stop()
}
