package socket

import (
	"errors"
	"os"
	"runtime"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// epoll is an epoll instance that waits in Go's poller. A goroutine that blocked in
// epoll_wait would keep its processor. The goroutines that it has woken up would then need
// another thread, and the runtime would check every 20 microseconds whether to take the
// processor away.
type epoll struct {
	// Static after construction.
	fd      int
	file    *os.File
	raw     syscall.RawConn
	collect func(uintptr) bool // poll, allocated once

	// Owned by the caller of wait.
	events []unix.EpollEvent
	polls  int
}

func newEpoll() (*epoll, error) {
	fd, err := unix.EpollCreate1(unix.EPOLL_CLOEXEC)
	if err != nil {
		return nil, os.NewSyscallError("epoll_create1", err)
	}
	if err := unix.SetNonblock(fd, true); err != nil {
		return nil, errors.Join(os.NewSyscallError("fcntl", err), unix.Close(fd))
	}
	e := &epoll{fd: fd, file: os.NewFile(uintptr(fd), "epoll"), events: make([]unix.EpollEvent, maxEvents)}
	e.collect = e.poll
	e.raw, err = e.file.SyscallConn()
	// Only a file that Go's poller has accepted supports deadlines.
	if err := errors.Join(err, e.file.SetReadDeadline(time.Time{})); err != nil {
		return nil, errors.Join(err, e.file.Close())
	}
	return e, nil
}

// expireIn sets the time after which wait does not block.
func (e *epoll) expireIn(d time.Duration) {
	_ = e.file.SetReadDeadline(time.Now().Add(d)) // newEpoll has checked it
}

// wait returns the next events, which are valid until the next call. Without block, it
// returns only those that have already happened.
func (e *epoll) wait(block bool) []unix.EpollEvent {
	e.polls = 0
	if !block || e.raw.Read(e.collect) != nil { // the only error is the deadline
		e.poll(0)
	}
	if e.polls == 1 { // a loop that never sleeps must not starve the goroutines that it wakes up
		runtime.Gosched()
	}
	return e.events
}

// poll fetches events without blocking, and reports whether wait should return.
func (e *epoll) poll(uintptr) bool {
	n, err := unix.EpollWait(e.fd, e.events[:maxEvents], 0)
	e.events = e.events[:max(n, 0)]
	e.polls++
	return n > 0 || err != nil
}
