package bench

import (
	"bytes"
	"crypto/rand"
	"crypto/sha1" //nolint:gosec // RFC 6455 wants it
	"encoding/base64"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"strings"
	"sync"
	"syscall"
	"time"
	"unsafe"
)

// Errors that close a socket.
var (
	errEnded = errors.New("closed without a close frame")
	errStuck = errors.New("the server does not read")
)

// errNoData means that a socket has to wait for its next event. It is a temporary net.Error,
// so a connection of crypto/tls stays usable after it.
var errNoData = os.ErrDeadlineExceeded

// state is the state of a socket.
type state uint8

const (
	connecting state = iota
	securing         // in the handshake of TLS
	upgrading
	open
	dropped
)

// conn is the socket of one client. It belongs to the loop, except for write.
//
// Its states follow each other in their order. It skips securing without TLS, and can be dropped in each of them.
type conn struct {
	edge      *endpoint
	secure    *secured // nil without TLS
	index     int
	topic     int       // index of the only topic, if messages are published
	joins     int       // number of confirmed joins
	requested int       // number of requested joins
	began     time.Time // when it began to connect; later, when it sent its latest join
	key       string    // its Sec-WebSocket-Key
	opened    bool      // the upgrade was accepted
	rest      []byte    // start of an incomplete frame
	tally     tally
	pub       *publisher    // set if it publishes
	list      *presenceList // set if it checks the presence list
	leaving   bool          // it has sent a phx_leave

	// mu keeps send from writing to a descriptor that drop has closed. Only the loop changes these fields, and it does
	// so without mu until the socket is open, because no other goroutine writes to the socket before that.
	mu    sync.Mutex
	fd    int
	state state
}

// upgrade begins the handshake of WebSocket.
func (c *conn) upgrade() error {
	c.state = upgrading
	return c.write(c.request())
}

// request returns the upgrade request of RFC 6455 with typical headers of a browser.
func (c *conn) request() []byte {
	var key [16]byte
	_, _ = rand.Read(key[:]) // never fails
	c.key = base64.StdEncoding.EncodeToString(key[:])

	path := c.edge.path + "?"
	if strings.Contains(c.edge.path, "?") {
		path = c.edge.path + "&"
	}
	return fmt.Appendf(nil, "GET %svsn=2.0.0 HTTP/1.1\r\nHost: %s\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n"+
		"Origin: %s\r\nUser-Agent: Mozilla/5.0 (X11; Linux x86_64) skein-bench\r\nAccept-Language: en\r\n"+
		"Sec-WebSocket-Version: 13\r\nSec-WebSocket-Key: %s\r\n\r\n", path, c.edge.host, c.edge.origin, c.key)
}

// acceptance returns the Sec-WebSocket-Accept header for a key.
func acceptance(key string) string {
	sum := sha1.Sum([]byte(key + "258EAFA5-E914-47DA-95CA-C5AB0DC85B11")) //nolint:gosec // RFC 6455 wants it
	return base64.StdEncoding.EncodeToString(sum[:])
}

// response checks the response to the upgrade and returns its length, or 0 if it is
// incomplete.
func (c *conn) response(b []byte) (int, error) {
	head, _, complete := bytes.Cut(b, []byte("\r\n\r\n"))
	if !complete {
		if len(b) > 16<<10 {
			return 0, errors.New("upgrade: the response is too long")
		}
		return 0, nil
	}

	first, _, _ := bytes.Cut(head, []byte("\r\n"))
	if !bytes.HasPrefix(first, []byte("HTTP/1.1 101")) {
		return 0, fmt.Errorf("upgrade rejected: %s", first)
	}
	if !bytes.Contains(head, []byte(acceptance(c.key))) {
		return 0, errors.New("upgrade: wrong Sec-WebSocket-Accept")
	}
	return len(head) + 4, nil
}

// keep stores the remaining bytes of a read for the next one, and returns err unchanged.
func (c *conn) keep(b []byte, err error) error {
	c.rest = append(c.rest[:0], b...)
	if len(b) == 0 {
		c.rest = nil // an idle socket has no buffer
	}
	return err
}

// receive reads what has arrived, below TLS.
func (c *conn) receive(b []byte) (int, error) {
	n, err := rawRead(c.fd, b)
	switch {
	case errors.Is(err, syscall.EAGAIN):
		return 0, errNoData
	case err != nil:
		return 0, fmt.Errorf("read: %w", err)
	case n == 0:
		return 0, errEnded
	}
	return n, nil
}

// write sends all of b. If the server does not read, it waits for up to five seconds. It
// may be called by any goroutine.
func (c *conn) write(b []byte) error {
	if c.secure == nil {
		return c.send(b)
	}
	_, err := c.secure.tls.Write(b)
	return err
}

// send is write below TLS.
func (c *conn) send(b []byte) error {
	c.mu.Lock()
	defer c.mu.Unlock()

	deadline := time.Time{}
	for len(b) > 0 {
		if c.state == dropped {
			return errEnded
		}

		n, err := rawWrite(c.fd, b)
		if n > 0 {
			b = b[n:]
		}

		switch {
		case err == nil:
			continue
		case !errors.Is(err, syscall.EAGAIN):
			return fmt.Errorf("write: %w", err)
		case deadline.IsZero():
			deadline = time.Now().Add(5 * time.Second)
		case time.Now().After(deadline):
			return errStuck
		}
		<-time.After(time.Millisecond)
	}
	return nil
}

// drop closes the socket immediately.
func (c *conn) drop() {
	if c.secure != nil {
		defer c.secure.abandon() // without the lock, because the handshake may try to send an alert
	}

	c.mu.Lock()
	defer c.mu.Unlock()
	if c.state != dropped {
		_ = syscall.Close(c.fd)
		c.state = dropped
	}
}

// closed turns a close frame into an error.
func closed(payload []byte) error {
	if len(payload) < 2 {
		return errors.New("closed by the server")
	}
	return fmt.Errorf("closed by the server with %d %q", binary.BigEndian.Uint16(payload), payload[2:])
}

// rawIO reads or writes without notifying the Go scheduler.
func rawIO(trap uintptr, fd int, b []byte) (int, error) {
	if len(b) == 0 {
		return 0, nil
	}
	n, _, code := syscall.RawSyscall(trap, uintptr(fd), uintptr(unsafe.Pointer(&b[0])), uintptr(len(b)))
	if code != 0 {
		return 0, code
	}
	return int(n), nil
}
