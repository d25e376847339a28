package rawio

import (
	"unsafe"

	"golang.org/x/sys/unix"
)

// Read reads from a socket that does not block.
func Read(fd int, p []byte) (int, error) { return transfer(unix.SYS_RECVFROM, fd, p, 0) }

// Write writes to a socket that does not block.
func Write(fd int, p []byte) (int, error) { return transfer(unix.SYS_SENDTO, fd, p, unix.MSG_NOSIGNAL) }

// transfer uses the calls for sockets, because read and write first pass the checks for files.
func transfer(call uintptr, fd int, p []byte, flags uintptr) (int, error) {
	for {
		n, _, errno := unix.RawSyscall6(call, uintptr(fd), uintptr(unsafe.Pointer(unsafe.SliceData(p))), uintptr(len(p)), flags, 0, 0) //nolint:gosec // the kernel's interface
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
