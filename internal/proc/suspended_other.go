//go:build !linux

package proc

import "time"

// Suspended always returns 0, because this system does not report the time. A suspension
// is therefore not detected.
func Suspended() time.Duration { return 0 }
