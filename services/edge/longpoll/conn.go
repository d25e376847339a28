package longpoll

import (
	"context"
	"fmt"
	"net/http"
	"net/netip"
	"runtime/debug"
	"sync"
	"time"

	"github.com/skein-mesh/skein/pkg/backlog"
	"github.com/skein-mesh/skein/pkg/phx"
	"github.com/skein-mesh/skein/pkg/wsframe"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
	"github.com/skein-mesh/skein/services/edge/handshake"
	"github.com/skein-mesh/skein/services/edge/transport"
)

// lateTime is the time during which POSTs are still handled after a session ended
// because its client moves to another edge. The client may have sent them before it
// received the end of the session, and does not repeat them.
const lateTime = time.Second

// maxPosts is the maximum number of concurrent POSTs of one session. phoenix.js sends
// one at a time.
const maxPosts = 4

// Conn is the connection of one session. All methods may be called from any goroutine
// and never block.
type Conn struct {
	// Static after construction.
	server *Server
	id     uint64
	secret secret
	mount  string
	addr   netip.Addr
	opened time.Time
	done   chan struct{} // closed when the session has ended and no more POSTs are handled

	// turn contains a token while a goroutine uses the handler. After Handler.Closed,
	// the token is never removed. handler is written under mu, before another goroutine
	// can get the turn.
	turn    chan struct{}
	handler transport.Handler
	resumed chan struct{} // capacity one; signals that paused may have changed

	// mu guards the fields below.
	mu          sync.Mutex
	outbox      backlog.Queue
	unconfirmed *batch    // nil for none
	poller      *poller   // the waiting GET; nil if there is none
	seen        time.Time // end of the last poll
	posts       int       // in progress
	paused      bool
	ended       bool
	cause       phx.Ending // reason of the end
}

func newConn(s *Server, mount string, id uint64, addr netip.Addr) *Conn {
	now := time.Now()
	return &Conn{
		server: s, id: id, secret: newSecret(), mount: mount, addr: addr, opened: now, done: make(chan struct{}),
		turn: make(chan struct{}, 1), resumed: make(chan struct{}, 1), seen: now,
	}
}

// ID implements [transport.Conn].
func (c *Conn) ID() uint64 { return c.id }

// Deflates implements [transport.Conn].
func (*Conn) Deflates() bool { return false }

func (c *Conn) setHandler(h transport.Handler) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.handler = h
}

// Handler implements [transport.Conn].
func (c *Conn) Handler() transport.Handler {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.handler
}

// Send queues a frame for the next poll. If the outbox is full because the client polls
// too slowly, Send drops the outbox and ends the session.
func (c *Conn) Send(f wsframe.Frame) {
	c.mu.Lock()
	if c.ended {
		c.mu.Unlock()
		return
	}
	waiting := c.outbox.Len()
	stays, slow := c.outbox.Push(f, c.server.backlog)
	if stays {
		c.wake()
	} else {
		c.server.count.dropped[dropSlow].Add(int64(waiting + 1))
		c.end(phx.EndedSlow)
	}
	c.mu.Unlock()
	switch {
	case !stays:
		c.server.end(c)
	case slow:
		c.server.opts.Slow(c)
	}
}

// HasRoom reports whether the outbox can take a frame that could also wait elsewhere.
func (c *Conn) HasRoom() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return !c.ended && c.outbox.HasRoom(c.server.backlog)
}

// Close ends the session. The next polls return the queued messages, and then the
// status of the end. Only the first call has an effect and returns true.
func (c *Conn) Close(code wsframe.Code, _ string) bool { return c.close(phx.EndingOf(code)) }

// Info implements [transport.Conn].
func (c *Conn) Info() transport.Info {
	now := time.Now()
	c.mu.Lock()
	defer c.mu.Unlock()
	l := transport.Info{
		ID:        c.id,
		Transport: handshake.LongPoll,
		Mount:     c.mount,
		Address:   c.addr,
		Closing:   c.ended,
		NoPending: !c.ended && !c.paused && c.outbox.Len() == 0 && c.posts == 0,
		Age:       now.Sub(c.opened),
		Queued:    c.outbox.Cost(),
	}
	if c.poller == nil {
		l.IdleTime = now.Sub(c.seen)
	}
	return l
}

// Pause delays the handling of the next message of a POST until Resume.
func (c *Conn) Pause() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.paused = true
}

// Resume ends a pause.
func (c *Conn) Resume() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.paused = false
	signal(c.resumed)
}

func (c *Conn) close(why phx.Ending) (first bool) {
	c.mu.Lock()
	first = !c.ended
	if first {
		c.end(why)
	}
	c.mu.Unlock()
	if first {
		c.server.end(c)
	}
	return first
}

// end marks the session as ended. mu is held, and the session must not have ended. The
// caller must call [Server.end] after it has released mu.
func (c *Conn) end(why phx.Ending) {
	c.ended, c.cause = true, why
	c.wake()
}

// wake makes the waiting poll check the session again. The caller holds mu.
func (c *Conn) wake() {
	if c.poller != nil {
		signal(c.poller.wake)
	}
}

// publish passes messages to the handler, in order. It waits while the handler has
// paused, for at most the window.
func (c *Conn) publish(ctx context.Context, messages []*meshv1.PollMessage) *meshv1.PollResponse {
	if !c.begin() {
		return status(http.StatusTooManyRequests)
	}
	defer c.finish()
	ctx, cancel := context.WithTimeout(ctx, c.server.opts.Limits.Window)
	defer cancel()
	select {
	case c.turn <- struct{}{}:
	case <-c.done:
		return status(http.StatusGone)
	case <-ctx.Done():
		return status(http.StatusRequestTimeout)
	}
	defer c.releaseTurn()
	s := c.wait(ctx) // an earlier POST may have timed out during a pause
	for _, m := range messages {
		if s != http.StatusOK {
			break
		}
		op := wsframe.Text
		if m.GetBinary() {
			op = wsframe.Binary
		}
		c.guard(func() { c.handler.Message(op, m.GetData()) })
		s = c.wait(ctx)
	}
	return status(s)
}

// begin counts a POST and reports whether it is within the limit.
func (c *Conn) begin() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.posts >= maxPosts {
		return false
	}
	c.posts++
	return true
}

func (c *Conn) finish() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.posts--
}

// wait waits until the session is not paused. It returns 200 to continue, or the status
// of the response.
func (c *Conn) wait(ctx context.Context) int {
	for {
		select {
		case <-c.done:
			return http.StatusGone
		default:
		}
		c.mu.Lock()
		paused := c.paused
		c.mu.Unlock()
		if !paused {
			return http.StatusOK
		}
		select {
		case <-c.resumed:
		case <-c.done:
		case <-ctx.Done():
			return http.StatusRequestTimeout
		}
	}
}

// releaseTurn releases the turn. If the session has ended during the turn,
// Handler.Closed was not called yet.
func (c *Conn) releaseTurn() {
	<-c.turn
	select {
	case <-c.done:
		c.notifyClosed()
	default:
	}
}

// notifyClosed calls Handler.Closed, unless another goroutine has the turn. This
// goroutine then calls notifyClosed in [Conn.releaseTurn].
func (c *Conn) notifyClosed() {
	select {
	case c.turn <- struct{}{}: // the turn is never released
		c.guard(c.handler.Closed)
		c.server.handlerClosed(c)
	default:
	}
}

// guard recovers from a panic of the handler and ends only its session.
func (c *Conn) guard(call func()) {
	defer func() {
		if p := recover(); p != nil {
			c.server.opts.Log.Error("long-poll handler panicked",
				"connection", c.id, "panic", fmt.Sprint(p), "stack", string(debug.Stack()))
			c.close(phx.EndedInternal)
		}
	}()
	call()
}

// stale ends a session that was not polled for 1.5 windows. It reports whether the
// session can be removed.
func (c *Conn) stale(now time.Time) bool {
	c.mu.Lock()
	if c.poller != nil || now.Sub(c.seen) < c.server.opts.Limits.Window*3/2 {
		c.mu.Unlock()
		return false
	}
	c.server.count.dropped[dropNotPolled].Add(int64(c.outbox.Len()))
	c.outbox = backlog.Queue{}
	first := !c.ended
	if first {
		c.end(phx.EndedIdle)
	}
	c.mu.Unlock()
	if first {
		c.server.end(c)
	}
	return true
}

func status(s int) *meshv1.PollResponse {
	return &meshv1.PollResponse{Status: uint32(s)} //nolint:gosec // an HTTP status
}

func signal(ch chan struct{}) {
	select {
	case ch <- struct{}{}:
	default:
	}
}
