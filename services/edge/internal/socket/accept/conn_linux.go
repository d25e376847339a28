package accept

import (
	"bytes"
	"errors"
	"io"
	"net"
	"os"
	"time"

	"golang.org/x/sys/unix"

	"github.com/skein-mesh/skein/internal/rawio"
)

// Conn is a TCP connection. Writes that overlap in time can be interleaved.
type Conn struct {
	descriptor // The poller sets its ready flags when epoll reports an event; see poller_linux.go.

	remote net.Addr // static after construction

	// Guarded by mu.
	ahead  []byte // received, but not yet returned by Read
	writes bool   // epoll also reports room in the send buffer
}

// open returns the connection of a descriptor, which it closes after an error.
func (p *Poller) open(fd int, remote net.Addr) (*Conn, error) {
	c := &Conn{remote: remote}
	c.out.ready = true
	if err := p.watch(&c.descriptor, fd); err != nil {
		return nil, errors.Join(err, unix.Close(fd))
	}
	return c, nil
}

// Take replaces a connection of package net, which it closes in any case.
func (p *Poller) Take(tcp *net.TCPConn) (*Conn, error) {
	defer tcp.Close() //nolint:errcheck // the duplicate keeps the connection open
	raw, err := tcp.SyscallConn()
	if err := errors.Join(err, tcp.SetKeepAlive(false)); err != nil {
		return nil, err
	}

	fd, dup := -1, error(nil)
	err = raw.Control(func(old uintptr) { fd, dup = unix.FcntlInt(old, unix.F_DUPFD_CLOEXEC, 0) })
	if err := errors.Join(err, os.NewSyscallError("dup", dup)); err != nil {
		return nil, err
	}
	return p.open(fd, tcp.RemoteAddr())
}

// Poller returns the poller of the connection.
func (c *Conn) Poller() *Poller { return c.poller }

// OnInput calls start once: as soon as a Read would not wait, or at the deadline. So no goroutine
// has to wait for the client. start must not block. Call OnInput before all other methods.
func (c *Conn) OnInput(deadline time.Time, start func()) {
	c.mu.Lock()
	if c.in.ready || c.closed {
		c.first = start
		c.unlockAndWake()
		return
	}

	timer := time.AfterFunc(time.Until(deadline), func() { c.notify(0) })
	c.first = func() {
		timer.Stop()
		start()
	}
	c.mu.Unlock()
}

// Read implements [net.Conn]. It returns the bytes that it has read ahead even after the deadline.
func (c *Conn) Read(p []byte) (int, error) {
	c.mu.Lock()
	defer c.mu.Unlock()

	for len(c.ahead) == 0 && len(p) > 0 {
		if err := c.await(&c.in); err != nil {
			return 0, c.failed("read", err)
		}
		n, err := c.read(p)
		if !errors.Is(err, unix.EAGAIN) {
			return n, c.failed("read", err)
		}
	}

	n := copy(p, c.ahead)
	c.ahead = c.ahead[n:]
	if len(c.ahead) == 0 {
		c.ahead = nil
	}
	return n, nil
}

// read makes one system call. It reads ahead, because an HTTP server waits for a request with a
// buffer of one byte.
func (c *Conn) read(p []byte) (int, error) {
	var small [2 << 10]byte
	buf := p
	if len(p) < len(small) {
		buf = small[:]
	}

	n, err := rawio.Read(c.fd, buf)
	// Events are edge-triggered, so the connection must stay ready until a read has emptied the kernel's buffer.
	mayHaveMore := n == len(buf) || n == 0 || c.hangup // the end of the stream counts too
	c.in.ready = err != unix.EAGAIN && mayHaveMore     //nolint:errorlint // not wrapped

	switch {
	case err != nil:
		return 0, os.NewSyscallError("read", err)
	case n == 0:
		return 0, io.EOF
	case n > len(p):
		c.ahead = bytes.Clone(buf[len(p):n])
	}
	return copy(p, buf[:n]), nil
}

// Write implements [net.Conn].
func (c *Conn) Write(p []byte) (written int, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()

	for err = c.await(&c.out); err == nil; err = c.await(&c.out) {
		n, err := rawio.Write(c.fd, p[written:])
		if errors.Is(err, unix.EAGAIN) {
			c.out.ready = false
			err = c.watchWrites()
		}
		written += n
		if err != nil || written == len(p) {
			return written, c.failed("write", os.NewSyscallError("write", err))
		}
	}
	return written, c.failed("write", err)
}

// watchWrites changes the events only once. If the kernel lacks memory, a write can fail although
// the send buffer has room, and each further change would report that room again.
func (c *Conn) watchWrites() error {
	if c.writes {
		return nil
	}
	c.writes = true
	return rawio.Watch(c.poller.epoll, unix.EPOLL_CTL_MOD, c.fd, ReadsAndWrites)
}

// failed returns the error that package net would, because HTTP servers select a status by it.
func (c *Conn) failed(operation string, err error) error {
	if err == nil || errors.Is(err, io.EOF) {
		return err
	}
	return &net.OpError{Op: operation, Net: "tcp", Addr: c.remote, Err: err}
}

// Detach ends the use of c and returns its descriptor. The descriptor stays in the epoll instance,
// but its events until now are lost, so the caller must set them again.
func (c *Conn) Detach() (fd int, err error) { return c.fd, c.release() }

// Close implements [net.Conn].
func (c *Conn) Close() error {
	if err := c.release(); err != nil {
		return err
	}
	return os.NewSyscallError("close", unix.Close(c.fd))
}

// KeepAlive turns TCP's probes on, with the timing of package net.
func (c *Conn) KeepAlive() error {
	const seconds = 15
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed {
		return net.ErrClosed
	}
	return errors.Join(
		rawio.SetOption(c.fd, unix.IPPROTO_TCP, unix.TCP_KEEPIDLE, seconds),
		rawio.SetOption(c.fd, unix.IPPROTO_TCP, unix.TCP_KEEPINTVL, seconds),
		rawio.SetOption(c.fd, unix.SOL_SOCKET, unix.SO_KEEPALIVE, 1),
	)
}

// SetWriteBuffer sets the size of the kernel's send buffer.
func (c *Conn) SetWriteBuffer(size int) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed {
		return net.ErrClosed
	}
	return rawio.SetOption(c.fd, unix.SOL_SOCKET, unix.SO_SNDBUF, size)
}

// RemoteAddr implements [net.Conn].
func (c *Conn) RemoteAddr() net.Addr { return c.remote }

// LocalAddr implements [net.Conn]. The address of a closed connection is empty.
func (c *Conn) LocalAddr() net.Addr {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed {
		return &net.TCPAddr{}
	}
	return net.TCPAddrFromAddrPort(rawio.LocalAddress(c.fd))
}

// SetDeadline implements [net.Conn].
func (c *Conn) SetDeadline(t time.Time) error { return c.setDeadlines(t, &c.in, &c.out) }

// SetReadDeadline implements [net.Conn].
func (c *Conn) SetReadDeadline(t time.Time) error { return c.setDeadlines(t, &c.in) }

// SetWriteDeadline implements [net.Conn].
func (c *Conn) SetWriteDeadline(t time.Time) error { return c.setDeadlines(t, &c.out) }

func (c *Conn) setDeadlines(t time.Time, directions ...*direction) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed {
		return net.ErrClosed
	}
	for _, dir := range directions {
		dir.deadline = t
	}
	c.changed.Broadcast()
	return nil
}
