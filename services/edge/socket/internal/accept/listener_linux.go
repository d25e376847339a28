package accept

import (
	"encoding/binary"
	"errors"
	"net"
	"net/netip"
	"os"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/skein-mesh/skein/internal/rawio"
)

// Listener returns a [Conn] for each connection of a TCP listener.
type Listener struct {
	net.Listener

	file *os.File // a duplicate, because package net offers no wait for a listener
	raw  syscall.RawConn
}

// New takes a listener over. The kernel then reports a connection with its first data, or after
// about a second without any.
func New(tcp *net.TCPListener) (*Listener, error) {
	file, err := tcp.File()
	if err != nil {
		return nil, err
	}
	l := &Listener{Listener: tcp, file: file}
	var option error
	if l.raw, err = file.SyscallConn(); err == nil {
		err = l.raw.Control(func(fd uintptr) {
			option = errors.Join(
				rawio.SetOption(int(fd), unix.IPPROTO_TCP, unix.TCP_NODELAY, 1), // connections inherit it
				rawio.SetOption(int(fd), unix.IPPROTO_TCP, unix.TCP_DEFER_ACCEPT, 1))
		})
	}
	if err := errors.Join(err, option); err != nil {
		return nil, errors.Join(err, file.Close())
	}
	return l, nil
}

// Accept implements [net.Listener].
func (l *Listener) Accept() (net.Conn, error) {
	c := &Conn{local: l.Addr()}
	var errno syscall.Errno
	err := l.raw.Read(func(fd uintptr) bool {
		for errno = unix.EINTR; errno == unix.EINTR || errno == unix.ECONNABORTED; {
			c.fd, c.remote, errno = accept(fd)
		}
		return errno != unix.EAGAIN
	})
	switch {
	case err != nil: // the file has no deadline
		return nil, net.ErrClosed
	case errno != 0:
		return nil, os.NewSyscallError("accept4", errno)
	}
	return c, nil
}

//nolint:gosec // the kernel's interface
func accept(listener uintptr) (int, netip.AddrPort, syscall.Errno) {
	var peer unix.RawSockaddrInet6
	size := uint32(unsafe.Sizeof(peer))
	fd, _, errno := unix.RawSyscall6(unix.SYS_ACCEPT4, listener, uintptr(unsafe.Pointer(&peer)), uintptr(unsafe.Pointer(&size)),
		unix.SOCK_NONBLOCK|unix.SOCK_CLOEXEC, 0, 0)
	address := netip.AddrFrom16(peer.Addr).Unmap()
	if peer.Family == unix.AF_INET {
		address = netip.AddrFrom4((*unix.RawSockaddrInet4)(unsafe.Pointer(&peer)).Addr)
	}
	port := binary.BigEndian.Uint16((*[2]byte)(unsafe.Pointer(&peer.Port))[:])
	return int(fd), netip.AddrPortFrom(address, port), errno
}

// Close implements [net.Listener].
func (l *Listener) Close() error { return errors.Join(l.Listener.Close(), l.file.Close()) }
