package rawio

import (
	"cmp"
	"context"
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// Alarm lets one goroutine sleep on a timer of the kernel. An idle process checks Go's own timers only once a
// millisecond. A load generator that uses those sends in bursts, which cost a server less than steady traffic.
type Alarm struct{ timer *os.File }

// NewAlarm returns an alarm that holds a file descriptor until ctx ends.
func NewAlarm(ctx context.Context) (*Alarm, error) {
	fd, err := unix.TimerfdCreate(unix.CLOCK_MONOTONIC, unix.TFD_NONBLOCK|unix.TFD_CLOEXEC)
	if err != nil {
		return nil, os.NewSyscallError("timerfd_create", err)
	}

	timer := os.NewFile(uintptr(fd), "timer")
	context.AfterFunc(ctx, func() { _ = timer.Close() }) // a timer has no data to lose
	return &Alarm{timer}, nil
}

// Sleep waits for d. The end of the alarm's context interrupts it with an error.
func (a *Alarm) Sleep(d time.Duration) error {
	if d <= 0 {
		return nil // zero would disarm the timer
	}

	raw, err := a.timer.SyscallConn()
	if err != nil {
		return err
	}
	closed := raw.Control(func(fd uintptr) {
		err = unix.TimerfdSettime(int(fd), 0, &unix.ItimerSpec{Value: unix.NsecToTimespec(d.Nanoseconds())}, nil)
	})
	if err := cmp.Or(closed, os.NewSyscallError("timerfd_settime", err)); err != nil {
		return err
	}

	var expirations [8]byte
	_, err = a.timer.Read(expirations[:])
	return err
}
