package rawio

import (
	"unsafe"

	"golang.org/x/sys/unix"
)

// Read reads from a descriptor that does not block.
func Read(fd int, p []byte) (int, error) { return transfer(unix.SYS_READ, fd, p) }

// Write writes to a descriptor that does not block.
func Write(fd int, p []byte) (int, error) { return transfer(unix.SYS_WRITE, fd, p) }

func transfer(call uintptr, fd int, p []byte) (int, error) {
	for {
		n, _, errno := unix.RawSyscall(call, uintptr(fd), uintptr(unsafe.Pointer(unsafe.SliceData(p))), uintptr(len(p))) //nolint:gosec // the kernel's interface
		if errno == 0 {
			return int(n), nil
		} else if errno != unix.EINTR {
			return 0, errno
		}
	}
}

// Events returns the events that an epoll instance has now, in the array of buf. Without a
// timeout, the call fails only for invalid arguments.
func Events(epoll int, buf []unix.EpollEvent) []unix.EpollEvent {
	n, _, errno := unix.RawSyscall6(unix.SYS_EPOLL_PWAIT, uintptr(epoll), uintptr(unsafe.Pointer(unsafe.SliceData(buf))), uintptr(cap(buf)), 0, 0, 0) //nolint:gosec // likewise
	if errno != 0 {
		n = 0
	}
	return buf[:n]
}
