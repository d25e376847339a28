package proc

import (
	"time"

	"golang.org/x/sys/unix"
)

// Suspended returns for how long this machine was suspended since it started. The clock
// of package time stops during this time.
func Suspended() time.Duration {
	var monotonic, boot unix.Timespec
	if unix.ClockGettime(unix.CLOCK_MONOTONIC, &monotonic) != nil || unix.ClockGettime(unix.CLOCK_BOOTTIME, &boot) != nil {
		return 0
	}
	return time.Duration(boot.Nano() - monotonic.Nano())
}
