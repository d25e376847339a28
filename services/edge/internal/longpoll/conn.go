package longpoll

import (
	"net/netip"
	"sync/atomic"
	"time"

	"github.com/skein-mesh/skein/internal/wait"
	"github.com/skein-mesh/skein/pkg/phx"
	"github.com/skein-mesh/skein/pkg/wsframe"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
	"github.com/skein-mesh/skein/services/edge/internal/backlog"
	"github.com/skein-mesh/skein/services/edge/internal/latest"
	"github.com/skein-mesh/skein/services/edge/internal/transport"
)

// Conn is the connection of one session. All methods may be called from any goroutine
// and never block.
//
// At most one GET waits, because a later one replaces it. POSTs take turns, so the handler receives one message at a
// time. Handler.Closed is called only when no POST is in progress and none is accepted any more.
type Conn struct {
	core transport.Duplex

	// Static after construction.
	server   *Server
	id       uint64
	secret   secret
	mount    string
	version  phx.Version
	addr     netip.Addr
	opened   time.Time
	readLock chan struct{} // a lock: it contains a token while a POST delivers its messages
	nudged   chan struct{} // capacity one; wakes the POST that holds readLock

	poller atomic.Pointer[poller] // the waiting GET, or nil; changed under core.Mu

	// Guarded by core.Mu.
	unconfirmed *batch    // nil for none
	seen        time.Time // end of the last poll
	posts       int       // in progress; the creation of the handler counts as one
	move        *move     // nil unless the client moves to another edge
}

var _ transport.Conn = (*Conn)(nil)

func newConn(s *Server, mount string, r *transport.Request) *Conn {
	now := time.Now()
	c := &Conn{
		server: s, id: r.Connection, secret: newSecret(), mount: mount,
		version: r.Version, addr: r.Remote.Addr(), opened: now,
		readLock: make(chan struct{}, 1), nudged: make(chan struct{}, 1), seen: now,
	}
	c.core.Init(driver{c})
	return c
}

// ID implements [transport.Conn].
func (c *Conn) ID() uint64 { return c.id }

// Deflates implements [transport.Conn].
func (*Conn) Deflates() bool { return false }

// Handler implements [transport.Conn].
func (c *Conn) Handler() transport.Handler { return c.core.Handler() }

// Attach implements [transport.Conn].
func (c *Conn) Attach(h transport.Handler) { c.core.Attach(h) }

// Send queues a frame for the next poll. If the send queue is full because the client polls
// too slowly, Send drops the send queue and ends the session.
func (c *Conn) Send(f wsframe.Frame) {
	slow, dropped := c.core.Send(&c.server.settings().conns, f)
	switch {
	case slow:
		c.server.opts.Slow(c)
	case dropped > 0:
		c.server.count.dropped[dropSlow].Add(int64(dropped))
	}
}

// ExpectLatest implements [latest.Outbox].
func (c *Conn) ExpectLatest() { c.core.ExpectLatest() }

// SendLatest implements [latest.Outbox].
func (c *Conn) SendLatest(v latest.Value) {
	slow := c.core.SendLatest(&c.server.settings().conns, v)
	if slow {
		c.server.opts.Slow(c)
	}
}

// ForgetLatest implements [latest.Outbox].
func (c *Conn) ForgetLatest(o latest.Owner) { c.core.ForgetLatest(o) }

// HasRoom implements [transport.Conn].
func (c *Conn) HasRoom() bool { return c.core.HasRoom(&c.server.settings().conns) }

// Close ends the session. The next polls return the queued messages, and then the
// status of the end. Only the first call has an effect and returns true.
func (c *Conn) Close(code wsframe.Code, reason string) bool {
	return c.core.Close(phx.EndingOf(code), reason)
}

// CloseAnnounced implements [transport.Conn].
func (c *Conn) CloseAnnounced(notice wsframe.Frame, reason string) bool {
	return c.core.CloseAnnounced(notice, reason)
}

// Info implements [transport.Conn].
func (c *Conn) Info() transport.Info {
	now := time.Now()
	i := transport.Info{ID: c.id, Transport: transport.LongPoll, Mount: c.mount, Address: c.addr, Age: now.Sub(c.opened)}

	c.core.Mu.Lock()
	defer c.core.Mu.Unlock()
	c.core.Describe(&i)
	i.NoPending = i.NoPending && c.posts == 0
	if c.poller.Load() == nil {
		i.IdleTime = now.Sub(c.seen)
	}
	return i
}

// Pause delays the handling of the next message of a POST until Resume.
func (c *Conn) Pause() { c.core.Pause() }

// Resume ends a pause.
func (c *Conn) Resume() { c.core.Resume() }

// driver implements [transport.Driver].
type driver struct{ *Conn }

// Flush makes the waiting poll check the session again.
func (d driver) Flush() { d.wake() }

// Nudge makes a paused POST check the session again.
func (d driver) Nudge() { wait.Wake(d.nudged) }

// Closing counts the end, and schedules the call of Handler.Closed.
func (d driver) Closing(why phx.Ending, _ string) {
	d.server.count.ends[why].Add(1)
	d.server.count.ended.Add(1)

	if why == phx.EndedRestart {
		d.beginMove()
	} else {
		d.move = nil
		d.server.scheduleClosed(d.Conn)
	}
	d.wake()
}

func (c *Conn) wake() {
	if p := c.poller.Load(); p != nil {
		wait.Wake(p.wake)
	}
}

// notifyClosed calls Handler.Closed if the session accepts no more POSTs and has none in
// progress. Otherwise the last POST calls it.
func (c *Conn) notifyClosed() {
	c.core.Mu.Lock()
	due := c.posts == 0 && c.core.Intake() >= transport.Remainder
	c.core.Mu.Unlock()

	if !due {
		return
	}

	finished := c.core.Finish(&c.server.settings().conns)
	if finished {
		c.server.handlerClosed(c)
	}
}

// stale ends a session that was not polled for 1.5 windows. It reports whether the
// session can be removed.
func (c *Conn) stale(now time.Time) bool {
	c.core.Mu.Lock()
	defer c.core.Mu.Unlock()
	if c.poller.Load() != nil || now.Sub(c.seen) < c.server.opts.Limits.Window*3/2 {
		return false
	}

	c.server.count.dropped[dropNotPolled].Add(int64(c.core.Out.Len()))
	c.core.Out = backlog.Queue{}
	c.core.BeginClose(phx.EndedIdle, "")
	return c.core.Intake() != transport.Moving // a disconnect must still find the session
}

func status(s int) *meshv1.PollResponse {
	return &meshv1.PollResponse{Status: uint32(s)} //nolint:gosec // an HTTP status
}
