package bench

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"syscall"
	"time"

	"github.com/skein-mesh/skein/pkg/wsframe"
)

// loop drives the sockets of a run. All its methods must be called by the same goroutine.
// Other goroutines may only call [conn.write].
type loop struct {
	epoll        int
	conns        []*conn
	events       []syscall.EpollEvent
	buf          []byte
	began        time.Time
	heartbeatPos int           // index of the last socket that got a heartbeat
	heartbeatAt  time.Time     // time of the latest heartbeats
	now          time.Duration // of the latest read, since began
	frames       int           // number of received frames
	bytes        int           // size of these frames with their headers
	ran          time.Duration // the latest result of awake
	ranAt        time.Time     // and its time

	// Called for each event of a socket.
	onOpen    func(*conn)
	onMessage func(*conn, frame) error
	onClosed  func(*conn, error)
}

// readSize is the minimum free space in the buffer for one read.
const readSize = 64 << 10

// heartbeatEvery is the heartbeat interval of phoenix.js.
const heartbeatEvery = 30 * time.Second

func newLoop(began time.Time) (*loop, error) {
	fd, err := syscall.EpollCreate1(syscall.EPOLL_CLOEXEC)
	if err != nil {
		return nil, fmt.Errorf("epoll: %w", err)
	}
	return &loop{
		epoll: fd, events: make([]syscall.EpollEvent, 1024), buf: make([]byte, 256<<10), began: began, heartbeatAt: began,
	}, nil
}

// longestStep is more than the time between two calls of [loop.awake] in a process that has CPU time.
const longestStep = 100 * time.Millisecond

// awake is the clock for timeouts. It omits the pauses of this process, because otherwise a timeout could expire during
// a pause, and messages that are only unread would count as lost.
func (l *loop) awake() time.Duration {
	now := time.Now()
	l.ran += min(now.Sub(l.ranAt), longestStep)
	l.ranAt = now
	return l.ran
}

// close closes all sockets without a close frame.
func (l *loop) close() {
	for _, c := range l.conns {
		c.drop()
	}
	_ = syscall.Close(l.epoll)
}

// resolve looks up "host:port" once for all sockets.
func resolve(address string) (netip.AddrPort, error) {
	resolved, err := net.ResolveTCPAddr("tcp", address)
	if err != nil {
		return netip.AddrPort{}, fmt.Errorf("edge %s: %w", address, err)
	}
	to := resolved.AddrPort()
	return netip.AddrPortFrom(to.Addr().Unmap(), to.Port()), nil
}

// dial starts to connect c to an address.
func (l *loop) dial(c *conn, to netip.AddrPort) error {
	family := syscall.AF_INET6
	var sockaddr syscall.Sockaddr = &syscall.SockaddrInet6{Port: int(to.Port()), Addr: to.Addr().As16()}
	if to.Addr().Is4() {
		family = syscall.AF_INET
		sockaddr = &syscall.SockaddrInet4{Port: int(to.Port()), Addr: to.Addr().As4()}
	}

	fd, err := syscall.Socket(family, syscall.SOCK_STREAM|syscall.SOCK_NONBLOCK|syscall.SOCK_CLOEXEC, 0)
	if err != nil {
		return fmt.Errorf("socket: %w", err)
	}
	_ = syscall.SetsockoptInt(fd, syscall.IPPROTO_TCP, syscall.TCP_NODELAY, 1) // errors are ignored, because this only affects the latency

	c.fd = fd
	c.index = len(l.conns)
	c.state = connecting
	c.began = time.Now()
	l.conns = append(l.conns, c)

	if err := syscall.Connect(fd, sockaddr); err != nil && !errors.Is(err, syscall.EINPROGRESS) {
		c.drop()
		return fmt.Errorf("connect to %s: %w", to, err)
	}

	// epoll returns the field Fd unchanged, so it carries the index in conns instead of the descriptor.
	event := syscall.EpollEvent{Events: syscall.EPOLLOUT, Fd: int32(c.index)}
	if err := syscall.EpollCtl(l.epoll, syscall.EPOLL_CTL_ADD, fd, &event); err != nil {
		c.drop()
		return fmt.Errorf("epoll: %w", err)
	}
	return nil
}

// poll waits for events for at most the given time, and handles them.
func (l *loop) poll(wait time.Duration) error {
	l.sendHeartbeats()
	n, err := syscall.EpollWait(l.epoll, l.events, int(wait.Milliseconds()))
	if err != nil && !errors.Is(err, syscall.EINTR) {
		return fmt.Errorf("epoll: %w", err)
	}

	for i := range max(n, 0) {
		c := l.conns[l.events[i].Fd]
		if c.state == dropped {
			continue
		}
		if err := l.handle(c); err != nil {
			c.drop()
			l.onClosed(c, err)
		}
	}
	return nil
}

func (l *loop) handle(c *conn) error {
	if c.state == connecting {
		if code, err := syscall.GetsockoptInt(c.fd, syscall.SOL_SOCKET, syscall.SO_ERROR); err != nil || code != 0 {
			return fmt.Errorf("connect: %w", errors.Join(err, errno(code)))
		}
		event := syscall.EpollEvent{Events: syscall.EPOLLIN, Fd: int32(c.index)}
		if err := syscall.EpollCtl(l.epoll, syscall.EPOLL_CTL_MOD, c.fd, &event); err != nil {
			return fmt.Errorf("epoll: %w", err)
		}

		if c.edge.tls == nil {
			return c.upgrade()
		}
		c.secure = newSecured(c)
		c.state = securing
	}

	var err error
	switch {
	case c.secure == nil:
		err = l.read(c, c.receive)
	case c.state == securing:
		err = c.secure.handshake()
		if err == nil {
			err = c.upgrade()
		}
	default:
		c.secure.readable = true
		for err == nil { // epoll does not report the records that TLS has buffered
			err = l.read(c, c.secure.tls.Read)
		}
	}

	if errors.Is(err, errNoData) {
		return nil
	}
	return err
}

// read reads once, and handles the frames that are complete afterwards.
func (l *loop) read(c *conn, from func([]byte) (int, error)) error {
	if need := len(c.rest) + readSize; need > len(l.buf) {
		l.buf = make([]byte, 2*need)
	}

	kept := copy(l.buf, c.rest)
	n, err := from(l.buf[kept:])
	if n > 0 {
		l.now = time.Since(l.began)
		err = cmp.Or(l.consume(c, l.buf[:len(c.rest)+n]), err)
	}
	if errors.Is(err, io.EOF) {
		return errEnded
	}
	return err
}

// consume handles all complete frames of b and stores the remaining bytes.
func (l *loop) consume(c *conn, b []byte) error {
	if c.state == upgrading {
		n, err := c.response(b)
		if n == 0 || err != nil {
			return c.keep(b, err)
		}
		b = b[n:]
		c.state = open
		c.opened = true
		l.onOpen(c)
	}

	for {
		f, size, err := next(b)
		if size == 0 || err != nil {
			return c.keep(b, err)
		}

		b = b[size:]
		l.frames++
		l.bytes += size

		switch f.op {
		case wsframe.Text, wsframe.Binary:
			err = l.onMessage(c, f)
		case wsframe.Ping:
			err = c.write(appendFrame(nil, wsframe.Pong, f.payload))
		case wsframe.Close:
			err = closed(f.payload)
		case wsframe.Pong, wsframe.Continuation: // next rejects continuations
		}
		if err != nil {
			return err
		}
	}
}

// sendHeartbeats sends the heartbeats that are due. They are evenly distributed over
// [heartbeatEvery].
func (l *loop) sendHeartbeats() {
	now := time.Now()
	due := int(float64(len(l.conns)) * now.Sub(l.heartbeatAt).Seconds() / heartbeatEvery.Seconds())
	if due == 0 {
		return
	}

	l.heartbeatAt = now
	for range due {
		l.heartbeatPos = (l.heartbeatPos + 1) % len(l.conns)
		if c := l.conns[l.heartbeatPos]; c.state == open {
			_ = c.write(appendFrame(nil, wsframe.Text, []byte(`[null,"hb","phoenix","heartbeat",{}]`))) // the next read returns the error of a broken socket
		}
	}
}

func errno(code int) error {
	if code == 0 {
		return nil
	}
	return syscall.Errno(code)
}

// rawRead reads without notifying the Go scheduler. This is possible because the
// descriptor does not block.
func rawRead(fd int, b []byte) (int, error) {
	return rawIO(syscall.SYS_READ, fd, b)
}

func rawWrite(fd int, b []byte) (int, error) {
	return rawIO(syscall.SYS_WRITE, fd, b)
}
