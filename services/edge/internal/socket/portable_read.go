package socket

import (
	"errors"
	"io"
	"time"

	"github.com/skein-mesh/skein/pkg/phx"
	"github.com/skein-mesh/skein/pkg/wsframe"
	"github.com/skein-mesh/skein/services/edge/internal/transport"
)

// portableBuffer is the size of the read buffer of each connection, in bytes.
const portableBuffer = 1 << 10

// errClosed ends reading after the client's close frame.
var errClosed = errors.New("socket: the client closed the connection")

// lastRead is the time without data after which all messages of an ended connection count as
// read. A net.Conn has no read that does not wait.
const lastRead = 20 * time.Millisecond

// read delivers messages until the connection ends, and then removes the connection.
// Only this goroutine calls the handler.
func (c *portableConn) read() {
	defer c.finish()
	if c.streams {
		c.watchStream()
	} else {
		err := c.readFrames()
		c.fail(err)
	}
}

// watchStream sends the heartbeats of a stream until one side ends it.
func (c *portableConn) watchStream() {
	for buf := make([]byte, 1); ; {
		_ = c.accepted.SetReadDeadline(time.Now().Add(c.mount.heartbeat())) // the read reports a closed connection
		if c.ending.Load() {
			return
		}

		n, err := c.accepted.Read(buf)
		switch {
		case n > 0:
			c.core.Close(phx.EndedProtocol, "")
		case isTimeout(err):
			c.beat()
			c.core.Mu.Lock()
			c.core.CloseIfStuck(c.settings())
			c.core.Mu.Unlock()
		case errors.Is(err, io.EOF):
			c.core.Close(phx.EndedByClient, "")
		case err != nil:
			c.abort()
		}
	}
}

// readFrames handles frames until the connection ends. Each frame must be complete
// within the idle timeout.
func (c *portableConn) readFrames() error {
	var decoder wsframe.Decoder
	buf := make([]byte, portableBuffer)
	var data []byte // received, but not parsed; part of buf

	for idle := time.Now().Add(c.mount.config().IdleTimeout); ; {
		rest, complete, err := c.frame(&decoder, data)
		if err != nil {
			return err
		}
		data = rest

		if complete {
			c.waitResume()
			idle = time.Now().Add(c.mount.config().IdleTimeout)
			continue
		}
		data, err = c.receive(buf, idle)
		if err != nil {
			return err
		}
	}
}

// receive reads once. It calls Handler.Closed when an ended connection has no more data.
func (c *portableConn) receive(buf []byte, idle time.Time) ([]byte, error) {
	for {
		deadline, last := c.readDeadline(idle)
		_ = c.accepted.SetReadDeadline(deadline) // if the connection is closed, TLS may still have data
		interrupted := c.interrupted.Swap(false)
		if interrupted { // Nudge has reported a change of the state, which may need another deadline.
			continue
		}

		n, err := c.accepted.Read(buf)
		switch {
		case n > 0 || err == nil:
			c.mount.server.count.bytesIn.Add(int64(n))
			return buf[:n], nil
		case !isTimeout(err):
			return nil, err
		case c.interrupted.Load() || time.Now().Before(deadline): // Nudge has caused the timeout, so read again.
		case last:
			c.notifyClosed()
		default:
			return nil, err
		}
	}
}

func isTimeout(err error) bool {
	var timeout interface{ Timeout() bool }
	return errors.As(err, &timeout) && timeout.Timeout()
}

// readDeadline returns the deadline of the next read. last reports that Handler.Closed is due
// if this read finds nothing. An open connection has its idle deadline. One that has ended waits only briefly for the
// messages that have already arrived, and then until the end of the closing handshake for the client's close frame.
func (c *portableConn) readDeadline(idle time.Time) (deadline time.Time, last bool) {
	c.core.Mu.Lock()
	defer c.core.Mu.Unlock()

	now, end := time.Now(), c.mount.server.start.Add(time.Duration(c.deadline))
	switch intake := c.core.Intake(); {
	case intake == transport.Paced:
		return idle, false
	case intake == transport.Remainder && now.Before(end.Add(lastRead)):
		return now.Add(lastRead), true
	case intake == transport.Refused:
		return now, true
	case c.core.Phase() == transport.Gone:
		return now, false
	}
	return end, false
}

// frame handles the next frame of data. ok is false if the frame is incomplete; the
// decoder then keeps the data.
func (c *portableConn) frame(d *wsframe.Decoder, data []byte) (rest []byte, ok bool, err error) {
	var inflater *wsframe.Inflater
	if c.deflate {
		inflater, _ = c.engine.inflaters.Get().(*wsframe.Inflater)
		defer c.engine.inflaters.Put(inflater)
	}

	m, rest, ok, err := d.Next(data, c.mount.limits(), inflater)
	for err == nil && ok && m.Op == wsframe.Pong {
		consumed := c.core.Pong(m.Payload)
		if !consumed {
			break
		}
		c.mount.server.count.framesIn.Add(1)
		m, rest, ok, err = d.Next(rest, c.mount.limits(), inflater)
	}
	if err != nil || !ok {
		return nil, false, err
	}

	c.received()
	if m.Op == wsframe.Close {
		c.peerClose(m.Payload)
		return nil, false, errClosed
	}
	c.deliver(m)
	return rest, true, nil
}

// received records that a frame arrived.
func (c *portableConn) received() {
	server := c.mount.server
	c.lastFrame.Store(server.now())
	server.count.framesIn.Add(1)
	c.core.Mu.Lock()
	c.core.CloseIfStuck(c.settings())
	c.core.Mu.Unlock()
}

// waitResume waits while the handler has paused. The idle timeout continues, and so does the
// deadline of a move.
func (c *portableConn) waitResume() {
	for idle := time.Now().Add(c.mount.config().IdleTimeout); c.mustWait(); {
		deadline, _ := c.readDeadline(idle)
		timer := time.NewTimer(time.Until(deadline))
		select {
		case <-c.resume:
		case <-timer.C:
			c.core.Mu.Lock()
			c.core.BeginClose(phx.EndedIdle, "")
			c.core.EndInput()
			c.core.Mu.Unlock()
		}
		timer.Stop()
	}
}

func (c *portableConn) mustWait() bool {
	c.core.Mu.Lock()
	defer c.core.Mu.Unlock()
	return c.core.Park()
}

// fail ends the connection after an error of the reader.
func (c *portableConn) fail(err error) {
	var violation *wsframe.Error
	switch {
	case errors.Is(err, errClosed):
		return // [Conn.peerClose] has begun the closing
	case errors.As(err, &violation):
		c.core.Close(phx.EndingOf(violation.Code), "")
	case isTimeout(err):
		c.core.Close(phx.EndedIdle, "")
	default:
		c.abort()
		return
	}

	c.notifyClosed()
	c.discardInput()
}

// discardInput reads and drops further data from the client until the connection or its
// deadline ends. If the connection were closed immediately, the kernel would send a
// reset, and the client could lose the close frame.
func (c *portableConn) discardInput() {
	if half, ok := c.accepted.Conn.(interface{ CloseWrite() error }); ok {
		<-c.ended
		_ = half.CloseWrite() // best effort
	}

	buf := make([]byte, portableBuffer)
	for {
		if _, err := c.receive(buf, time.Time{}); err != nil {
			return
		}
	}
}

// breakOff ends the connection after a failed write. The reader still delivers what has arrived.
func (c *portableConn) breakOff() {
	c.core.Mu.Lock()
	c.lose()
	c.core.Mu.Unlock()
	c.ending.Store(true)
	c.Nudge()
}

// abort closes the connection without a closing handshake.
func (c *portableConn) abort() {
	c.breakOff()
	_ = c.accepted.Conn.Close() // fails if it is already closed
}

// finish waits for the writer and removes the connection, which is no longer open.
func (c *portableConn) finish() {
	c.notifyClosed()
	<-c.ended
	_ = c.accepted.Conn.Close() // fails if it is already closed

	c.engine.mu.Lock()
	delete(c.engine.conns, c)
	c.engine.mu.Unlock()
	c.mount.server.end(&c.Conn)
}
