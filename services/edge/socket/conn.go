package socket

import (
	"fmt"
	"net/netip"
	"runtime/debug"
	"sync"
	"sync/atomic"
	"time"

	"github.com/skein-mesh/skein/pkg/backlog"
	"github.com/skein-mesh/skein/pkg/phx"
	"github.com/skein-mesh/skein/pkg/wsframe"
	"github.com/skein-mesh/skein/services/edge/handshake"
	"github.com/skein-mesh/skein/services/edge/transport"
)

// Conn is the WebSocket of one client. It implements [transport.Conn].
type Conn struct {
	// Static after construction.
	id      uint64
	mount   *mount
	driver  driver
	addr    netip.Addr
	opened  uint32 // on the server's clock, in seconds
	deflate bool   // compression was negotiated

	// Owned by the goroutine that runs the handler.
	closedCalled bool // Handler.Closed was called

	// mu guards the fields below. Only the goroutine that runs the handler sets it,
	// once, so this goroutine reads it without the lock.
	mu        sync.Mutex
	handler   transport.Handler
	out       backlog.Queue
	deadline  int64 // end of the closing handshake, on the server's clock
	phase     phase
	cause     phx.Ending
	scheduled bool // the writer was notified about queued frames
	paused    bool
	parked    bool // the reader has stopped because of paused; only the reader resets parked
	peerDone  bool // the client's close frame was received

	lastFrame atomic.Int64 // time of the last received frame, on the server's clock; used by several goroutines
}

// phase of a connection. It only increases.
type phase uint8

const (
	open    phase = iota
	closing       // the close frame is queued, and no frame may follow; [Conn.receives] decides about received messages
	gone          // the connection is closed
)

// driver is the engine's part of a connection. Its methods are called with or without
// Conn.mu held, and must not lock it.
type driver interface {
	flush()              // frames are queued
	nudge()              // the reader must check the connection's state
	limit(time.Duration) // closing has begun: no read or write may block for longer
}

// ID implements [transport.Conn].
func (c *Conn) ID() uint64 { return c.id }

// Deflates implements [transport.Conn].
func (c *Conn) Deflates() bool { return c.deflate }

// Handler implements [transport.Conn].
func (c *Conn) Handler() transport.Handler {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.handler
}

// Send queues a frame. The frame must not be compressed unless [Conn.Deflates] returns
// true. If the queue is full because the client reads too slowly, Send drops the queue
// and closes the connection with [wsframe.CodeTryAgain]. Frames for a closing
// connection are dropped.
func (c *Conn) Send(f wsframe.Frame) {
	c.mu.Lock()
	if c.phase != open {
		c.mu.Unlock()
		return
	}
	fits, slow := c.out.Push(f, c.mount.server.backlog)
	if !fits {
		c.closeSlow()
		c.mu.Unlock()
		return
	}
	wake := !c.scheduled
	c.scheduled = true
	c.mu.Unlock()
	if wake {
		c.driver.flush()
	}
	if slow {
		c.mount.server.opts.Slow(c)
	}
}

// HasRoom reports whether the outbox can take a frame that could also wait elsewhere.
func (c *Conn) HasRoom() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.phase == open && c.out.HasRoom(c.mount.server.backlog)
}

// Close sends a close frame after all queued frames. The connection ends when the
// client responds, or after [Limits.CloseWait]. Messages that the client sends during
// this time are dropped, except with [wsframe.CodeRestart]: a client that moves to
// another edge does not repeat them. Only the first call has an effect and returns
// true. Do not use code 1000, because phoenix.js may not reconnect after it.
func (c *Conn) Close(code wsframe.Code, reason string) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.phase != open {
		return false
	}
	c.beginClose(phx.EndingOf(code), reason)
	return true
}

// Info implements [transport.Conn]. Age has a resolution of one second.
func (c *Conn) Info() transport.Info {
	now := c.mount.server.now()
	c.mu.Lock()
	defer c.mu.Unlock()
	return transport.Info{
		ID:        c.id,
		Transport: handshake.WebSocket,
		Mount:     c.mount.Path,
		Address:   c.addr,
		Closing:   c.phase != open,
		NoPending: c.phase == open && !c.paused && c.out.Len() == 0,
		Age:       time.Duration(now) - time.Duration(c.opened)*time.Second,
		IdleTime:  time.Duration(now - c.lastFrame.Load()),
		Queued:    c.out.Cost(),
	}
}

// Pause stops the delivery of messages after the current one. At most one read buffer
// is kept; further data stays in the kernel, which slows the client down. A client that
// cannot send during a pause is still closed after [MountConfig.IdleTimeout] without a
// frame.
func (c *Conn) Pause() {
	c.mu.Lock()
	c.paused = true
	c.mu.Unlock()
}

// Resume ends a pause.
func (c *Conn) Resume() {
	c.mu.Lock()
	c.paused = false
	wake := c.parked
	c.mu.Unlock()
	if wake {
		c.driver.nudge()
	}
}

// closeIfStuck closes the connection if its client has stopped reading. It is needed
// while no new frames are queued. mu is held.
func (c *Conn) closeIfStuck() {
	if c.phase == open && !c.out.Check(c.mount.server.backlog) {
		c.closeSlow()
	}
}

// closeSlow closes a connection whose client reads too slowly according to
// [backlog.Queue]. mu is held and the phase is open.
func (c *Conn) closeSlow() {
	c.beginClose(phx.EndedSlow, "reads too slowly")
}

// beginClose queues the close frame. mu is held and the phase is open.
func (c *Conn) beginClose(why phx.Ending, reason string) {
	c.cause = why
	c.enter(closing)
	wait := c.mount.server.opts.Limits.CloseWait
	c.deadline = c.mount.server.now() + int64(wait)
	c.driver.limit(wait)
	c.out.PushLast(wsframe.NewClose(phx.Endings[why].Code, reason))
	c.schedule()
	c.driver.nudge()
}

// schedule notifies the writer, unless it already has the connection. mu is held.
func (c *Conn) schedule() {
	if !c.scheduled {
		c.scheduled = true
		c.driver.flush()
	}
}

// enter sets the phase. mu is held.
func (c *Conn) enter(p phase) {
	if c.phase == open {
		c.mount.server.count.closing.Add(1)
	}
	c.phase = p
}

// peerClose handles the client's close frame. If the client closes first, the response
// is 1000 for every code, as with Phoenix on Bandit.
func (c *Conn) peerClose(payload []byte) {
	_, _, err := wsframe.ParseClose(payload)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.peerDone = true
	if c.phase != open {
		return
	}
	if err != nil {
		c.beginClose(phx.EndedProtocol, err.Error())
		return
	}
	c.beginClose(phx.EndedByClient, "")
}

// receives reports whether the handler still receives messages. mu is held. A client
// that moves to another edge may have sent messages before it received the close frame,
// so they are delivered until the client sends its own close frame or the handler
// pauses.
func (c *Conn) receives() bool {
	return c.phase == open || c.phase == closing && c.cause == phx.EndedRestart && !c.peerDone && !c.paused
}

// isReceiving is [Conn.receives] without mu held.
func (c *Conn) isReceiving() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.receives()
}

// deliver passes a message to the handler if the handler still receives messages. It
// reports whether the next message may follow. If the handler has paused, the
// connection is parked and deliver returns false. If the handler panics, only this
// connection is closed.
func (c *Conn) deliver(m wsframe.Message) (next bool) {
	if m.Op == wsframe.Ping {
		c.Send(wsframe.New(wsframe.Pong, m.Payload))
	}
	if c.isReceiving() {
		c.guard(func() {
			if m.Op.IsControl() || m.Op == wsframe.Continuation {
				c.handler.Frame()
			} else {
				c.handler.Message(m.Op, m.Payload)
			}
		})
	}
	c.mu.Lock()
	over := !c.receives()
	c.parked = c.paused && !over
	next = !c.parked
	c.mu.Unlock()
	if over {
		c.notifyClosed()
	}
	return next
}

// notifyClosed calls Handler.Closed, once.
func (c *Conn) notifyClosed() {
	if c.closedCalled {
		return
	}
	c.closedCalled = true
	c.guard(c.handler.Closed)
}

func (c *Conn) guard(call func()) {
	defer func() {
		if p := recover(); p != nil {
			c.mount.server.opts.Log.Error("socket handler panicked",
				"connection", c.id, "panic", fmt.Sprint(p), "stack", string(debug.Stack()))
			c.Close(wsframe.CodeInternal, "")
		}
	}()
	call()
}
