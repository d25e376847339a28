// Package wait lets a goroutine pause, repeat its work or back off, and lets others wake one that waits on a channel.
package wait

import (
	"context"
	"iter"
	"time"
)

// Sleep waits for d, and reports whether it did. It returns false as soon as ctx ends.
func Sleep(ctx context.Context, d time.Duration) bool {
	if d <= 0 {
		return ctx.Err() == nil
	}

	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
		return true
	case <-ctx.Done():
		return false
	}
}

// For waits for a value from c, or for the end of ctx. It returns false if ctx has ended.
func For[T any](ctx context.Context, c <-chan T) bool {
	select {
	case <-ctx.Done():
	case <-c:
	}
	return ctx.Err() == nil
}

// Ticks yields the time after each interval, until ctx ends. A slow loop misses ticks.
func Ticks(ctx context.Context, interval time.Duration) iter.Seq[time.Time] {
	return func(yield func(time.Time) bool) {
		ticker := time.NewTicker(interval)
		defer ticker.Stop()
		for {
			select {
			case <-ctx.Done():
				return
			case now := <-ticker.C:
				if !yield(now) {
					return
				}
			}
		}
	}
}

// Wake sends on a channel unless that would block. With a buffer of one, no call is missed, and
// the calls that happen while the receiver is busy count as one.
func Wake(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}
