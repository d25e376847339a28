package rawio

import (
	"encoding/binary"
	"net/netip"
	"os"
	"strconv"
	"unsafe"

	"golang.org/x/sys/unix"
)

// Accept returns the next connection of a listener that does not block, and the address of its peer.
// The new descriptor does not block either.
func Accept(listener int) (int, netip.AddrPort, error) {
	var peer unix.RawSockaddrInet6
	size := uint32(unsafe.Sizeof(peer))
	fd, _, errno := unix.RawSyscall6(unix.SYS_ACCEPT4, uintptr(listener),
		uintptr(unsafe.Pointer(&peer)), uintptr(unsafe.Pointer(&size)), unix.SOCK_NONBLOCK|unix.SOCK_CLOEXEC, 0, 0) //nolint:gosec // the kernel's interface
	if errno != 0 {
		return 0, netip.AddrPort{}, errno
	}
	return int(fd), address(&peer), nil
}

// LocalAddress returns the address of a TCP socket, or the zero value after an error.
func LocalAddress(fd int) netip.AddrPort {
	var local unix.RawSockaddrInet6
	size := uint32(unsafe.Sizeof(local))
	if _, _, errno := unix.RawSyscall(unix.SYS_GETSOCKNAME, uintptr(fd), uintptr(unsafe.Pointer(&local)), uintptr(unsafe.Pointer(&size))); errno != 0 { //nolint:gosec // the kernel's interface
		return netip.AddrPort{}
	}
	return address(&local)
}

// address converts an address of either IP version. A zone is the number of its interface.
func address(raw *unix.RawSockaddrInet6) netip.AddrPort {
	port := binary.BigEndian.Uint16((*[2]byte)(unsafe.Pointer(&raw.Port))[:]) //nolint:gosec // in network byte order
	ip := netip.AddrFrom16(raw.Addr).Unmap()
	switch {
	case raw.Family == unix.AF_INET:
		ip = netip.AddrFrom4((*unix.RawSockaddrInet4)(unsafe.Pointer(raw)).Addr) //nolint:gosec // the shorter struct
	case raw.Scope_id != 0:
		ip = ip.WithZone(strconv.Itoa(int(raw.Scope_id)))
	}
	return netip.AddrPortFrom(ip, port)
}

// SetOption sets an option of a socket.
func SetOption(fd, level, name, value int) error {
	v := int32(value)                                                                                                                                                   //nolint:gosec // the kernel's interface
	if _, _, errno := unix.RawSyscall6(unix.SYS_SETSOCKOPT, uintptr(fd), uintptr(level), uintptr(name), uintptr(unsafe.Pointer(&v)), unsafe.Sizeof(v), 0); errno != 0 { //nolint:gosec // likewise
		return os.NewSyscallError("setsockopt", errno)
	}
	return nil
}

// Watch adds a descriptor to an epoll instance, or changes its events. Events contain the descriptor.
func Watch(epoll, operation, fd int, events uint32) error {
	event := unix.EpollEvent{Events: events, Fd: int32(fd)} //nolint:gosec // a descriptor
	return os.NewSyscallError("epoll_ctl", unix.EpollCtl(epoll, operation, fd, &event))
}
