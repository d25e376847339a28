// Package wait lets a goroutine wait for a time, and lets others wake one that waits on a channel.
package wait

import (
	"context"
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

// Wake sends on a channel unless that would block. With a buffer of one, no call is missed, and
// the calls that happen while the receiver is busy count as one.
func Wake(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}
