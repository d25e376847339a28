package accept

import (
	"errors"
	"io"
	"net"
	"net/netip"
	"os"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/skein-mesh/skein/internal/rawio"
)

// Conn is a TCP connection. All methods may be called concurrently.
type Conn struct {
	// Static after construction.
	local  net.Addr
	remote netip.AddrPort

	mu                sync.Mutex // guards the fields below
	fd                int        // -1 after Close or Detach
	file              *os.File   // owns fd from the first wait on
	readEnd, writeEnd time.Time  // the deadlines
}

// Read implements [net.Conn].
func (c *Conn) Read(p []byte) (n int, err error) {
	file, err := c.try(&c.readEnd, func() (err error) {
		if n, err = rawio.Read(c.fd, p); n == 0 && err == nil && len(p) > 0 {
			return io.EOF
		}
		return err
	})
	if file != nil {
		n, err = file.Read(p)
	}
	return n, c.failure("read", err)
}

// Write implements [net.Conn].
func (c *Conn) Write(p []byte) (n int, err error) {
	file, err := c.try(&c.writeEnd, func() (err error) {
		if n, err = rawio.Write(c.fd, p); err == nil && n < len(p) {
			return unix.EAGAIN
		}
		return err
	})
	rest := 0
	if file != nil {
		rest, err = file.Write(p[n:])
	}
	return n + rest, c.failure("write", err)
}

// try makes a call that does not block. If it returns a file, the caller must continue there.
func (c *Conn) try(deadline *time.Time, call func() error) (*os.File, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case c.fd < 0:
		return nil, net.ErrClosed
	case c.file != nil:
		return c.file, nil
	case !deadline.IsZero() && time.Until(*deadline) <= 0:
		return nil, os.ErrDeadlineExceeded
	}
	if err := call(); !errors.Is(err, unix.EAGAIN) {
		return nil, err
	}
	c.file = os.NewFile(uintptr(c.fd), "tcp")
	if err := errors.Join(c.file.SetReadDeadline(c.readEnd), c.file.SetWriteDeadline(c.writeEnd)); err != nil {
		return nil, err
	}
	return c.file, nil
}

// failure returns the error that package net would.
func (c *Conn) failure(op string, err error) error {
	if err == nil || errors.Is(err, io.EOF) {
		return err
	}
	if errors.Is(err, os.ErrClosed) {
		err = net.ErrClosed
	} else if path, ok := errors.AsType[*os.PathError](err); ok {
		err = path.Err
	}
	return &net.OpError{Op: op, Net: "tcp", Source: c.local, Err: err}
}

// control calls do while the descriptor is open.
func (c *Conn) control(do func() error) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.fd < 0 {
		return net.ErrClosed
	}
	return do()
}

// Detach ends c, and returns a descriptor of its socket that Go's poller does not manage.
func (c *Conn) Detach() (fd int, err error) {
	err = c.control(func() (err error) {
		if fd, c.fd = c.fd, -1; c.file != nil {
			fd, err = unix.FcntlInt(uintptr(fd), unix.F_DUPFD_CLOEXEC, 0)
			_ = c.file.Close() // the descriptor is closed even after an error
		}
		return os.NewSyscallError("dup", err)
	})
	return fd, err
}

// Close implements [net.Conn].
func (c *Conn) Close() error {
	return c.control(func() error {
		fd := c.fd
		if c.fd = -1; c.file != nil {
			return c.file.Close()
		}
		return unix.Close(fd)
	})
}

// CloseWrite is that of [net.TCPConn].
func (c *Conn) CloseWrite() error {
	return c.control(func() error { return unix.Shutdown(c.fd, unix.SHUT_WR) })
}

// SetKeepAliveConfig is that of [net.TCPConn], for a configuration with Enable, Idle and Interval.
func (c *Conn) SetKeepAliveConfig(config net.KeepAliveConfig) error {
	return c.control(func() error {
		return errors.Join(
			rawio.SetOption(c.fd, unix.SOL_SOCKET, unix.SO_KEEPALIVE, 1),
			rawio.SetOption(c.fd, unix.IPPROTO_TCP, unix.TCP_KEEPIDLE, int(config.Idle.Seconds())),
			rawio.SetOption(c.fd, unix.IPPROTO_TCP, unix.TCP_KEEPINTVL, int(config.Interval.Seconds())))
	})
}

// SetDeadline implements [net.Conn].
func (c *Conn) SetDeadline(t time.Time) error {
	return errors.Join(c.SetReadDeadline(t), c.SetWriteDeadline(t))
}

// SetReadDeadline implements [net.Conn].
func (c *Conn) SetReadDeadline(t time.Time) error {
	return c.control(func() error {
		if c.readEnd = t; c.file != nil {
			return c.file.SetReadDeadline(t)
		}
		return nil
	})
}

// SetWriteDeadline implements [net.Conn].
func (c *Conn) SetWriteDeadline(t time.Time) error {
	return c.control(func() error {
		if c.writeEnd = t; c.file != nil {
			return c.file.SetWriteDeadline(t)
		}
		return nil
	})
}

// LocalAddr returns the address of the listener.
func (c *Conn) LocalAddr() net.Addr { return c.local }

// RemoteAddr implements [net.Conn].
func (c *Conn) RemoteAddr() net.Addr { return net.TCPAddrFromAddrPort(c.remote) }
