package bench

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"slices"
	"syscall"

	"github.com/skein-mesh/skein/pkg/wsframe"
)

// floor is a minimal server: one epoll loop and one write per message and socket, without
// limits and checks. It implements only the parts of the protocol that the load needs.
type floor struct {
	epoll    int
	listener int
	conns    []*floorConn // by descriptor
	topics   map[string]*floorTopic
	buf      []byte
}

// floorTopic has the subscribers of one topic.
type floorTopic struct{ subscribers []*floorConn }

type floorConn struct {
	fd      int
	open    bool // the upgrade is complete
	decoder wsframe.Decoder
	out     []byte // bytes that the socket has not accepted yet
	topic   *floorTopic
}

// Floor serves on a free loopback port until input ends, and prints its address.
func Floor(input int, out io.Writer) error {
	f := &floor{topics: map[string]*floorTopic{}, buf: make([]byte, 256<<10)}
	port, err := f.listen(input)
	if err != nil {
		return fmt.Errorf("floor: %w", err)
	}
	if _, err := fmt.Fprintf(out, "%s127.0.0.1:%d\n", floorGreeting, port); err != nil {
		return fmt.Errorf("floor: %w", err)
	}

	events := make([]syscall.EpollEvent, 1024)
	for {
		n, err := syscall.EpollWait(f.epoll, events, -1)
		if err != nil && !errors.Is(err, syscall.EINTR) {
			return fmt.Errorf("floor: epoll: %w", err)
		}
		for _, e := range events[:max(n, 0)] {
			switch fd := int(e.Fd); fd {
			case input:
				return nil
			case f.listener:
				f.accept()
			default:
				f.handle(f.conns[fd], e.Events)
			}
		}
	}
}

func (f *floor) listen(input int) (port int, err error) {
	if f.epoll, err = syscall.EpollCreate1(syscall.EPOLL_CLOEXEC); err != nil {
		return 0, err
	}

	if f.listener, err = syscall.Socket(syscall.AF_INET, syscall.SOCK_STREAM|syscall.SOCK_NONBLOCK|syscall.SOCK_CLOEXEC, 0); err != nil {
		return 0, err
	}
	if err := syscall.Bind(f.listener, &syscall.SockaddrInet4{Addr: [4]byte{127, 0, 0, 1}}); err != nil {
		return 0, err
	}
	if err := syscall.Listen(f.listener, 1024); err != nil {
		return 0, err
	}

	name, err := syscall.Getsockname(f.listener)
	if err != nil {
		return 0, err
	}
	if in, ok := name.(*syscall.SockaddrInet4); ok {
		port = in.Port
	}
	return port, errors.Join(f.watch(f.listener, syscall.EPOLL_CTL_ADD, syscall.EPOLLIN), f.watch(input, syscall.EPOLL_CTL_ADD, syscall.EPOLLIN))
}

func (f *floor) watch(fd, how int, events uint32) error {
	return syscall.EpollCtl(f.epoll, how, fd, &syscall.EpollEvent{Events: events, Fd: int32(fd)})
}

// accept accepts all waiting connections.
func (f *floor) accept() {
	for {
		fd, _, err := syscall.Accept4(f.listener, syscall.SOCK_NONBLOCK|syscall.SOCK_CLOEXEC)
		if err != nil {
			return
		}
		_ = syscall.SetsockoptInt(fd, syscall.IPPROTO_TCP, syscall.TCP_NODELAY, 1) // errors are ignored, because this only affects the latency

		if missing := fd + 1 - len(f.conns); missing > 0 {
			f.conns = append(f.conns, make([]*floorConn, missing)...)
		}
		f.conns[fd] = &floorConn{fd: fd}
		if err := f.watch(fd, syscall.EPOLL_CTL_ADD, syscall.EPOLLIN); err != nil {
			f.drop(f.conns[fd])
		}
	}
}

func (f *floor) drop(c *floorConn) {
	_ = syscall.Close(c.fd)
	f.conns[c.fd] = nil
	if t := c.topic; t != nil {
		t.subscribers = slices.DeleteFunc(t.subscribers, func(s *floorConn) bool { return s == c })
	}
}

func (f *floor) handle(c *floorConn, events uint32) {
	if c == nil {
		return
	}

	if events&syscall.EPOLLOUT != 0 {
		out := c.out
		c.out = nil
		_ = f.watch(c.fd, syscall.EPOLL_CTL_MOD, syscall.EPOLLIN) // the next read returns the error of a broken socket
		f.write(c, out)
	}

	if events&^syscall.EPOLLOUT == 0 {
		return
	}
	n, err := rawRead(c.fd, f.buf)
	switch {
	case errors.Is(err, syscall.EAGAIN):
	case err != nil || n == 0:
		f.drop(c)
	default:
		if err := f.consume(c, f.buf[:n]); err != nil {
			f.drop(c)
		}
	}
}

func (f *floor) consume(c *floorConn, b []byte) error {
	if !c.open {
		head, rest, complete := bytes.Cut(b, []byte("\r\n\r\n"))
		if !complete { // clients send the request in one write
			return errEnded
		}

		_, key, _ := bytes.Cut(head, []byte("Sec-WebSocket-Key: "))
		key, _, _ = bytes.Cut(key, []byte("\r\n"))
		f.write(c, fmt.Appendf(nil, "HTTP/1.1 101 Switching Protocols\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n"+
			"Sec-WebSocket-Accept: %s\r\n\r\n", acceptance(string(key))))
		b = rest
		c.open = true
	}

	for {
		m, rest, complete, err := c.decoder.Next(b, wsframe.Limits{Frame: maxFrame, Message: maxFrame}, nil)
		switch {
		case err != nil:
			return err
		case !complete:
			return nil
		case m.Op == wsframe.Close:
			return errEnded
		}
		f.message(c, m.Payload)
		b = rest
	}
}

// message sends a push to all subscribers, and replies to other messages. To avoid decoding a push, it recognizes
// one by the beginning of the payload that [appendPayload] writes.
func (f *floor) message(c *floorConn, text []byte) {
	if i := bytes.Index(text, []byte(`,{"p":`)); i > 0 && c.topic != nil {
		// A push begins with ["1","REF","TOPIC", so the quotes delimit its ref and its topic.
		parts := bytes.SplitN(text, []byte(`"`), 7)
		ref, topic := parts[3], parts[5]
		body := fmt.Appendf(nil, `[null,null,"%s","%s"`, topic, event)
		broadcast := wsframe.New(wsframe.Text, append(body, text[i:]...)).Wire()
		for _, s := range c.topic.subscribers {
			f.write(s, broadcast)
		}
		f.write(c, reply("1", string(ref), string(topic)))
		return
	}

	m, err := decode(text)
	if err != nil {
		return
	}
	if m.event == "phx_join" {
		t := f.topics[m.topic]
		if t == nil {
			t = &floorTopic{}
			f.topics[m.topic] = t
		}
		t.subscribers = append(t.subscribers, c)
		c.topic = t
	}
	f.write(c, reply(m.joinRef, m.ref, m.topic))
}

func reply(joinRef, ref, topic string) []byte {
	text := fmt.Appendf(nil, `[%q,%q,%q,"phx_reply",{"status":"ok","response":{}}]`, joinRef, ref, topic)
	return wsframe.New(wsframe.Text, text).Wire()
}

// write writes as many bytes as the socket accepts now, and the remaining bytes later.
func (f *floor) write(c *floorConn, b []byte) {
	if len(b) == 0 {
		return
	}
	if len(c.out) > 0 {
		c.out = append(c.out, b...)
		return
	}

	n, err := rawWrite(c.fd, b)
	partial := err == nil && n < len(b)
	if errors.Is(err, syscall.EAGAIN) || partial {
		c.out = append(c.out, b[n:]...)
		_ = f.watch(c.fd, syscall.EPOLL_CTL_MOD, syscall.EPOLLIN|syscall.EPOLLOUT) // the next read returns the error of a broken socket
	}
}
