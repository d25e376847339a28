package httpapi

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
)

// laneStreak is the number of usual requests after which a connection gets a lane. Callers that open a
// connection for each request would only pay for it.
const laneStreak = 2

// lanes hijacks a connection from net/http after some [usual] requests, and serves it in a [lane]. Before the first
// request that is not usual, it gives the connection back. For that, lanes is also a [net.Listener], from which the
// HTTP server accepts the connection again. Decision 0040 has the reasons.
type lanes struct {
	screen   *screen
	address  net.Addr
	returned chan net.Conn
	closed   chan struct{} // net/http accepts no more connections
	close    sync.Once

	mu       sync.Mutex // guards the fields below
	open     map[*lane]struct{}
	stopping bool
	ended    sync.Cond // a lane has left open
}

func newLanes(s *screen, address net.Addr) *lanes {
	ls := &lanes{screen: s, address: address, returned: make(chan net.Conn), closed: make(chan struct{}), open: map[*lane]struct{}{}}
	ls.ended.L = &ls.mu
	return ls
}

// streakKey is the context key for the number of usual requests that a connection has sent in a row.
type streakKey struct{}

func withStreak(ctx context.Context, _ net.Conn) context.Context {
	return context.WithValue(ctx, streakKey{}, new(atomic.Int64)) // requests of HTTP/2 are concurrent
}

// ServeHTTP implements [http.Handler]. If it begins a lane, it returns when that has ended.
func (ls *lanes) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	ls.screen.ServeHTTP(w, r)

	streak, _ := r.Context().Value(streakKey{}).(*atomic.Int64)
	if _, read := r.Body.(wholeBody); !read || !usual(r) { // an unread body would look like the next request
		streak.Store(0)
		return
	}
	inARow := streak.Add(1)
	if inARow < laneStreak {
		return
	}

	l := ls.take(w, r)
	if l == nil {
		return
	}
	defer ls.release(l)

	accepting := ls.add(l)
	if accepting {
		l.serve()
	}
}

// take sends the response to r, and hijacks its connection for a new lane. It returns nil if the connection has failed.
func (ls *lanes) take(w http.ResponseWriter, r *http.Request) *lane {
	control := http.NewResponseController(w)
	if err := control.Flush(); err != nil {
		return nil
	}
	conn, buffered, err := control.Hijack()
	if err != nil {
		return nil
	}

	unread, _ := buffered.Peek(buffered.Reader.Buffered()) // it has these bytes

	// If an earlier lane has given the connection back, its wrapper is removed, so that wrappers do not pile up.
	if before, ok := conn.(unwrapper); ok {
		conn = before.unwrap().Conn
		unread = slices.Concat(unread, before.unwrap().unread)
	}
	return newLane(conn, unread, r, ls.screen)
}

// add registers a lane, and reports whether the server still accepts requests.
func (ls *lanes) add(l *lane) bool {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	ls.open[l] = struct{}{}
	return !ls.stopping
}

// release gives the connection of a lane back to net/http, or closes it.
func (ls *lanes) release(l *lane) {
	l.cancel()
	givenBack := false
	if l.unusual {
		givenBack = ls.giveBack(l)
	}
	if !givenBack {
		_ = l.conn.Close() // nobody could act on the error
	}

	ls.mu.Lock()
	defer ls.mu.Unlock()
	delete(ls.open, l)
	ls.ended.Broadcast()
}

func (ls *lanes) giveBack(l *lane) bool {
	plain := &rewound{l.conn, slices.Clone(l.unread)}
	var conn net.Conn = plain
	if state := l.first.TLS; state != nil {
		conn = rewoundTLS{plain, state}
	}

	select {
	case ls.returned <- conn:
		return true
	case <-ls.closed:
		return false
	}
}

// stop closes the idle connections. The others have until the end of ctx to finish their requests.
func (ls *lanes) stop(ctx context.Context) {
	ls.each((*lane).stop)
	stopAborting := context.AfterFunc(ctx, func() { ls.each((*lane).abort) })
	defer stopAborting()

	ls.mu.Lock()
	defer ls.mu.Unlock()
	for len(ls.open) > 0 {
		ls.ended.Wait()
	}
}

// each calls do for every open lane. It is only for a stop, because it also prevents new lanes.
func (ls *lanes) each(do func(*lane)) {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	ls.stopping = true
	for l := range ls.open {
		do(l)
	}
}

// Accept implements [net.Listener].
func (ls *lanes) Accept() (net.Conn, error) {
	select {
	case conn := <-ls.returned:
		return conn, nil
	case <-ls.closed:
		return nil, net.ErrClosed
	}
}

// Close implements [net.Listener].
func (ls *lanes) Close() error {
	ls.close.Do(func() { close(ls.closed) })
	return nil
}

// Addr implements [net.Listener].
func (ls *lanes) Addr() net.Addr { return ls.address }

// rewound is a connection that first returns the bytes that a lane has received and not used.
type rewound struct {
	net.Conn
	unread []byte
}

// unwrapper is a connection that embeds [rewound].
type unwrapper interface{ unwrap() *rewound }

var _ unwrapper = (*rewound)(nil)

func (c *rewound) unwrap() *rewound { return c }

// Read implements [net.Conn].
func (c *rewound) Read(p []byte) (int, error) {
	if len(c.unread) == 0 {
		return c.Conn.Read(p)
	}
	n := copy(p, c.unread)
	c.unread = c.unread[n:]
	return n, nil
}

// CloseWrite lets net/http end a connection without a reset, which could destroy its last response.
func (c *rewound) CloseWrite() error {
	if conn, ok := c.Conn.(interface{ CloseWrite() error }); ok {
		return conn.CloseWrite()
	}
	return errors.ErrUnsupported
}

// rewoundTLS is a [rewound] connection with TLS.
type rewoundTLS struct {
	*rewound
	state *tls.ConnectionState
}

// ConnectionState lets net/http set the field TLS of requests.
func (c rewoundTLS) ConnectionState() tls.ConnectionState { return *c.state }
