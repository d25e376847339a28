package socket

import (
	"errors"
	"fmt"
	"net"
	"os"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/skein-mesh/skein/pkg/wsframe"
	"github.com/skein-mesh/skein/services/edge/socket/internal/tlsconn"
	"github.com/skein-mesh/skein/services/edge/transport"
)

// native is the epoll engine: loops read, flushers write. A connection stays with the
// same loop and the same flusher.
type native struct {
	server  *Server
	loops   []*loop
	running sync.WaitGroup
}

// nativeConn is a connection of the epoll engine. Without TLS, an idle connection needs only this
// struct and its entry in the loop's table.
type nativeConn struct {
	Conn

	// Static after construction.
	loop *loop
	tls  *tlsconn.Conn // nil without TLS
	fd   int32

	// Owned by the loop.
	decoder   wsframe.Decoder
	unparsed  []byte // received, but not parsed yet because of a pause or the handshake
	inputDone bool   // further data from the client is dropped
	hangup    bool   // the client has closed its side; read until the end

	// Guarded by Conn.mu.
	ready         bool // the handler exists
	writing       bool // the flusher uses fd without the lock, so only the flusher may close it
	blocked       bool // the send buffer is full; the loop waits for EPOLLOUT
	writable      bool // EPOLLOUT arrived during a write
	broken        bool // a write failed, or the server aborted the connection
	shutdownWrite bool // shut down the writing side after the last write
}

func newNative(s *Server) (*native, error) {
	n := &native{server: s}
	for range s.opts.Loops {
		l, err := newLoop(s)
		if err != nil {
			for _, l := range n.loops {
				l.release()
			}
			return nil, err
		}
		n.loops = append(n.loops, l)
	}
	for _, l := range n.loops {
		n.running.Go(l.run)
		n.running.Go(l.flusher.run)
	}
	return n, nil
}

// adopt takes a connection over from the HTTP server and from Go's poller. It uses a
// duplicate of the file descriptor, so that closing the original frees the memory that
// the runtime uses for it.
func (n *native) adopt(g *acceptedConn) error {
	fd, err := detach(g.raw)
	if err != nil {
		return err
	}
	up := g.upgrade
	if err := n.tune(fd, up.mount.IdleTimeout); err != nil {
		return errors.Join(err, unix.Close(fd))
	}
	i := int(up.request.Connection % uint64(len(n.loops))) //nolint:gosec // a remainder
	c := &nativeConn{
		loop:     n.loops[i],
		tls:      g.tls,
		fd:       int32(fd), //nolint:gosec // a descriptor
		unparsed: g.unread,
	}
	if c.tls != nil {
		c.tls.Detach()
		c.unparsed = append(c.unparsed, c.tls.Decrypt(nil, nil)...)
	}
	c.Conn = up.conn(c)
	within := n.server.begin(g, &c.Conn)
	c.loop.table.add(c)
	c.open(n.server.handlerFor(&c.Conn, up.open, within))
	return nil
}

// open registers the connection with epoll. The first event follows immediately,
// because the socket is writable, and also covers data that arrived before. mu prevents
// the loop from closing the connection before its file descriptor is registered.
func (c *nativeConn) open(h transport.Handler) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.handler, c.ready = h, true
	c.parked = len(c.unparsed) > 0 || c.tls != nil && c.tls.Err() != nil // no event reports what was already read
	if err := c.loop.epoll.add(int(c.fd), interest); err != nil {
		c.mount.server.opts.Log.Warn("starting a socket failed", "error", err)
		c.broken = true
	}
	if c.parked || c.broken || c.phase != open {
		c.nudge()
	}
}

// detach closes the connection and returns a duplicate of its file descriptor, which
// Go's poller does not manage.
func detach(conn net.Conn) (int, error) {
	tcp, ok := conn.(*net.TCPConn)
	if !ok {
		return 0, fmt.Errorf("detach %T: not TCP", conn)
	}
	raw, err := tcp.SyscallConn()
	if err != nil {
		return 0, fmt.Errorf("detach: %w", err)
	}
	fd, dup := -1, error(nil)
	err = raw.Control(func(old uintptr) {
		fd, dup = unix.FcntlInt(old, unix.F_DUPFD_CLOEXEC, 0)
	})
	if err = errors.Join(err, os.NewSyscallError("dup", dup)); err != nil {
		return 0, err
	}
	if err := tcp.Close(); err != nil {
		return 0, errors.Join(err, unix.Close(fd))
	}
	return fd, nil
}

// tune limits how much data the kernel buffers for a client that does not read, and for
// how long. Without SO_SNDBUF, the buffer can grow to megabytes. Go's keepalive probes
// are turned off, because the idle timeout already detects dead clients.
func (n *native) tune(fd int, idle time.Duration) error {
	timeout := unix.SetsockoptInt(fd, unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT, int(idle.Milliseconds()))
	if errors.Is(timeout, unix.ENOPROTOOPT) || errors.Is(timeout, unix.EOPNOTSUPP) {
		timeout = nil // Multipath TCP lacks the option; the idle timeout still applies
	}
	return errors.Join(
		os.NewSyscallError("set SO_SNDBUF",
			unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_SNDBUF, int(n.server.opts.Limits.SendBuffer))),
		os.NewSyscallError("set SO_KEEPALIVE",
			unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_KEEPALIVE, 0)),
		os.NewSyscallError("set TCP_USER_TIMEOUT", timeout),
	)
}

func (n *native) each(yield func(*Conn) bool) {
	for _, l := range n.loops {
		for _, c := range l.table.all() {
			if !yield(&c.Conn) {
				return
			}
		}
	}
}

func (n *native) abort() {
	for _, l := range n.loops {
		for _, c := range l.table.all() {
			c.mu.Lock()
			c.broken = true
			c.mu.Unlock()
			c.nudge()
		}
	}
}

func (n *native) stop() {
	for _, l := range n.loops {
		l.stop()
		close(l.flusher.done)
	}
	n.running.Wait()
}

// flush implements driver.
func (c *nativeConn) flush() { c.loop.flusher.mark(c) }

// nudge implements driver.
func (c *nativeConn) nudge() { c.loop.post(c) }

// limit implements driver. No call blocks in this engine, and [loop.scan] checks the
// deadline.
func (c *nativeConn) limit(time.Duration) {}

// flushed reports whether the closing handshake is complete. mu is held.
func (c *nativeConn) flushed() bool {
	return c.phase == closing && c.peerDone && !c.pending() && !c.writing
}

// pending reports whether frames or TLS records wait for a write. mu is held.
func (c *nativeConn) pending() bool {
	return c.out.Len() > 0 || c.tls != nil && c.tls.Pending() > 0
}
