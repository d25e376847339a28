package proc

import (
	"fmt"

	"golang.org/x/sys/unix"
)

// reloadingMessage has the time, by which units with Type=notify-reload recognize the reload that they requested.
func reloadingMessage() string {
	var now unix.Timespec
	_ = unix.ClockGettime(unix.CLOCK_MONOTONIC, &now) // every kernel has this clock
	return fmt.Sprintf("RELOADING=1\nMONOTONIC_USEC=%d", now.Nano()/1000)
}
