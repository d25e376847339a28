package drain

import (
	"context"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/skein-mesh/skein/internal/telemetry"
	"github.com/skein-mesh/skein/internal/testkit"
	"github.com/skein-mesh/skein/services/edge/internal/transport"
)

// conn is a connection that the test controls.
type conn struct {
	id   uint64
	poll bool
	born time.Time

	mu           sync.Mutex // guards the fields below
	busy         bool
	returns      bool
	lastMsg      time.Time
	closed       time.Time // zero while it is open
	reason       string
	paced        bool // the client was told to return without a pause
	unresponsive bool // the client does not respond to the close
}

func (c *conn) Info() transport.Info {
	c.mu.Lock()
	defer c.mu.Unlock()
	closing, now := !c.closed.IsZero(), time.Now()
	over := transport.WebSocket
	if c.poll {
		over = transport.LongPoll
	}
	return transport.Info{
		ID: c.id, Transport: over, Closing: closing, NoPending: !closing && !c.busy, Age: now.Sub(c.born), IdleTime: now.Sub(c.lastMsg),
		AlwaysReturns: c.returns,
	}
}

func (c *conn) Move(reason string) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.closed.IsZero() {
		return false
	}
	c.closed, c.reason = time.Now(), reason
	return true
}

func movePaced(c Conn, reason string) bool {
	moved := c.Move(reason)
	c.(*conn).set(func(c *conn) { c.paced = c.paced || moved })
	return moved
}

func (c *conn) set(change func(c *conn)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	change(c)
}

// edge is a drain with connections of the test.
type edge struct {
	*Drain

	mu       sync.Mutex // guards the fields below
	conns    []*conn
	refusing bool
	closed   bool
	changes  int
	until    uint64
	rate     float64
	handler  time.Duration // that it needs for one client; 0 without a handler
	admitted time.Time
}

func newEdge(t *testing.T, cfg Config) *edge {
	t.Helper()
	e, tel := &edge{}, telemetry.Nop()
	var err error
	e.Drain, err = New(cfg, Deps{
		Conns: e.all, Open: e.open, Remaining: e.left, Refuse: e.refuse, StopListening: e.closeListener, MoveTarget: e.goal, Admit: e.admitNext, MovePaced: movePaced, Changed: e.changed, Log: tel.Log, Meter: tel.Meter,
	})
	if err != nil {
		t.Fatal(err)
	}
	return e
}

// inBubble runs the test with a drain. At the end, it stops the edge and checks that no
// connection is left.
func inBubble(t *testing.T, cfg Config, test func(t *testing.T, e *edge)) {
	t.Helper()
	testkit.Bubble(t, func(t *testing.T) {
		e := newEdge(t, cfg)
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan error, 1)
		go func() { done <- e.Run(ctx) }()
		test(t, e)
		cancel()
		if err := <-done; err != nil {
			t.Error(err)
		}
		if n := e.open(); n > 0 {
			t.Errorf("%d connections are left open", n)
		}
	})
}

// slowDown sets the time that the handler needs for each client.
func (e *edge) slowDown(each time.Duration) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.handler, e.admitted = each, time.Now()
}

func (e *edge) admitNext(Conn) (handler string, ok bool) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if time.Since(e.admitted) < e.handler {
		return "app", false
	}
	e.admitted = time.Now()
	return "", true
}

func (e *edge) closeListener() {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.closed = true
}

// listens reports whether the listener is open.
func (e *edge) listens() bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	return !e.closed
}

func (e *edge) add(n int) []*conn {
	e.mu.Lock()
	defer e.mu.Unlock()
	added := make([]*conn, n)
	for i := range added {
		added[i] = &conn{id: uint64(len(e.conns) + i + 1), born: time.Now(), lastMsg: time.Now()}
	}
	e.conns = append(e.conns, added...)
	return added
}

func (e *edge) snapshot() []*conn {
	e.mu.Lock()
	defer e.mu.Unlock()
	return slices.Clone(e.conns)
}

func (e *edge) all(yield func(Conn) bool) {
	for _, c := range e.snapshot() {
		if !yield(c) {
			return
		}
	}
}

func (e *edge) open() int {
	n := 0
	for _, c := range e.snapshot() {
		if !c.Info().Closing {
			n++
		}
	}
	return n
}

func (e *edge) left() int {
	n := 0
	for _, c := range e.snapshot() {
		c.mu.Lock()
		if c.closed.IsZero() || c.unresponsive {
			n++
		}
		c.mu.Unlock()
	}
	return n
}

func (e *edge) refuse(on bool) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.refusing = on
}

func (e *edge) refuses() bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.refusing
}

func (e *edge) changed() {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.changes++
}

func (e *edge) goal(time.Time) (uint64, float64) {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.until, e.rate
}

// hint sets the number of moves and the rate that hints require.
func (e *edge) hint(until uint64, rate float64) {
	e.mu.Lock()
	e.until, e.rate = until, rate
	e.mu.Unlock()
	e.Wake()
}

// ends returns the closed connections in the order of their close.
func (e *edge) ends() []*conn {
	var closed []*conn
	for _, c := range e.snapshot() {
		if c.Info().Closing {
			closed = append(closed, c)
		}
	}
	slices.SortStableFunc(closed, func(a, b *conn) int { return a.closed.Compare(b.closed) })
	return closed
}

// budget returns the maximum duration of a drain.
func (e *edge) budget() time.Duration {
	c := e.cfg()
	return c.Delay + c.longest() + c.Wait + lastRequests + c.Calls + time.Second
}

// advance lets virtual time pass.
func advance(d time.Duration) {
	time.Sleep(d) // virtual time
	synctest.Wait()
}
