package verify

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/skein-mesh/skein/internal/wait"
)

// clockStep is the resolution of a [clock].
const clockStep = 50 * time.Millisecond

// clock measures how long this process has been running. A process that was suspended or starved finds its timers
// expired before it has read what arrived meanwhile, so timeouts on the system's clock would blame the fleet.
type clock struct{ steps atomic.Int64 }

// run advances the clock until ctx ends. A pause of any length counts as one step.
func (c *clock) run(ctx context.Context) {
	for range wait.Ticks(ctx, clockStep) {
		c.steps.Add(1)
	}
}

func (c *clock) now() time.Duration { return time.Duration(c.steps.Load()) * clockStep }

// deadline is a time on a [clock]. The zero value never passes.
type deadline struct{ at atomic.Int64 }

func (d *deadline) set(c *clock, timeout time.Duration) { d.at.Store(int64(c.now() + timeout)) }

func (d *deadline) clear() { d.at.Store(0) }

func (d *deadline) passed(c *clock) bool {
	now := c.now()
	at := time.Duration(d.at.Load())
	return at != 0 && now >= at
}
