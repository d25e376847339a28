package socket

import (
	"bytes"
	"errors"
	"io"

	"golang.org/x/sys/unix"

	"github.com/skein-mesh/skein/internal/rawio"
	"github.com/skein-mesh/skein/pkg/phx"
	"github.com/skein-mesh/skein/pkg/wsframe"
	"github.com/skein-mesh/skein/services/edge/internal/transport"
)

// readAgain reads once more from each connection whose last read has filled the buffer. No event would report its data.
func (l *loop) readAgain() {
	if len(l.again) == 0 {
		return
	}

	list := l.again
	l.again, l.spare = l.spare[:0], nil
	for _, c := range list {
		c.core.Mu.Lock()
		readable := !c.core.Parked && c.core.Phase() != transport.Gone
		c.core.Mu.Unlock()
		if readable {
			l.read(c)
		}
	}
	clear(list)
	l.spare = list
}

// read reads one buffer from a client. If the buffer is full, there may be more data,
// which is read after the other connections.
func (l *loop) read(c *nativeConn) {
	for {
		data, full, err := l.receive(c)
		switch {
		case errors.Is(err, unix.EAGAIN):
			return
		case errors.Is(err, io.EOF):
			l.end(c)
			return
		case err != nil:
			l.finish(c)
			return
		}

		l.bytes += int64(len(data))
		readOn := l.input(c, data, false)
		if !readOn {
			return
		}
		if full {
			l.again = append(l.again, c)
			return
		}
		if !c.hangup { // everything is read, and new data causes an event
			return
		}
	}
}

// lastReads limits the reads of [loop.readRemainder], because the client may still be sending.
const lastReads = 64

// readRemainder delivers the messages that have arrived, and then calls Handler.Closed. Linux
// keeps the received data of a socket also after a reset.
func (l *loop) readRemainder(c *nativeConn) {
	defer c.notifyClosed()
	c.core.Mu.Lock()
	c.core.EndInput()
	wanted := c.core.Intake() == transport.Remainder
	c.core.Mu.Unlock()

	if !wanted {
		return
	}

	l.input(c, c.takeUnparsed(), true)
	for i := 0; i < lastReads && !c.inputDone; i++ {
		data, _, err := l.receive(c)
		if err != nil {
			return
		}
		l.bytes += int64(len(data))
		l.input(c, data, false)
	}
}

// receive reads from the socket once, and returns the plaintext. full reports that the read
// filled the buffer.
func (l *loop) receive(c *nativeConn) (data []byte, full bool, err error) {
	if c.tls != nil && c.tls.Err() != nil {
		return nil, false, c.tls.Err()
	}
	n, err := rawio.Read(int(c.fd), l.buf)
	switch {
	case err != nil:
		return nil, false, err
	case n == 0:
		return nil, false, io.EOF
	case c.tls != nil:
		return l.decrypt(c, l.buf[:n]), n == len(l.buf), nil
	}
	return l.buf[:n], n == len(l.buf), nil
}

// errDataOnStream is the protocol error of a client that sends data on a stream of server-sent events.
var errDataOnStream = errors.New("a stream of server-sent events takes no data from its client")

// input parses data and delivers its messages. owned means that input may keep data.
//
// readOn is false only while the session takes no further message. It stays true after a protocol error or a close
// frame, because the loop must then read and drop the client's remaining data; see [loop.refuse].
func (l *loop) input(c *nativeConn, data []byte, owned bool) (readOn bool) {
	if c.streams && len(data) > 0 && !c.inputDone {
		l.refuse(c, errDataOnStream)
	}

	limits := c.mount.limits()
	var inflater *wsframe.Inflater
	if c.deflate {
		inflater = &l.inflater
	}

	for !c.inputDone {
		m, rest, ok, err := c.decoder.Next(data, limits, inflater)
		if err != nil {
			l.refuse(c, err)
			return true
		}
		if !ok {
			return true
		}

		l.frames++
		data = rest
		if m.Op == wsframe.Pong {
			consumed := c.core.Pong(m.Payload)
			if consumed {
				continue
			}
		}

		c.lastFrame.Store(l.now)
		if m.Op == wsframe.Close {
			c.inputDone = true
			c.peerClose(m.Payload)
			c.Nudge() // the closing handshake may be complete
			return true
		}

		next := c.deliver(m)
		if !next {
			if !owned {
				rest = bytes.Clone(rest)
			}
			c.keepUnparsed(rest)
			return false
		}
	}
	return true
}

// refuse closes a connection after a protocol error. Further data from the client is
// read and dropped. If the socket were closed immediately, the kernel would send a
// reset, and the client could lose the close frame.
func (l *loop) refuse(c *nativeConn, err error) {
	c.inputDone = true
	code := wsframe.CodeProtocol
	if e, ok := errors.AsType[*wsframe.Error](err); ok {
		code = e.Code
	}

	c.core.Mu.Lock()
	c.shutdownWrite = true
	c.core.BeginClose(phx.EndingOf(code), "")
	c.core.Mu.Unlock()
	c.notifyClosed()
}

// end handles the end of the client's stream. If a close frame is still queued, it is
// sent first.
func (l *loop) end(c *nativeConn) {
	c.inputDone = true
	c.core.Mu.Lock()
	c.peerDone = true
	if c.streams { // its client has no other way to close
		c.core.BeginClose(phx.EndedByClient, "")
	}
	wait := c.core.Phase() == transport.Closing && !c.flushed() && !c.broken
	c.core.Mu.Unlock()

	if wait {
		c.notifyClosed()
	} else {
		l.finish(c)
	}
}
