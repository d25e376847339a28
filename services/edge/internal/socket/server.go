package socket

import (
	"context"
	"errors"
	"iter"
	"net"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/valyala/fasthttp"

	"github.com/skein-mesh/skein/pkg/phx"
	"github.com/skein-mesh/skein/pkg/wsframe"
	"github.com/skein-mesh/skein/services/edge/internal/live"
	"github.com/skein-mesh/skein/services/edge/internal/transport"
)

// Server accepts connections and manages their sockets. Create it with [New] and call
// [Server.Run] once.
//
// An accepted connection belongs to the HTTP server until it is closed or upgraded, and then to one engine. A drain
// therefore ends the requests first, because each of them can still become a socket.
type Server struct {
	// Static after construction.
	opts     Options
	mounts   []*mount
	start    time.Time
	settings live.Value[Settings]

	// Static after the start of Run.
	http   *fasthttp.Server
	runCtx context.Context // ends when the server begins to drain

	count          counters
	refusing       atomic.Bool
	listenerClosed atomic.Bool  // the listener is closed; open connections stay open
	draining       atomic.Bool  // permanent: Run is ending
	delayed        atomic.Int64 // rejections that wait for their delay
	untrusted      atomic.Int64 // connections that wait for their rejection
	behind         atomic.Int32 // flushers that cannot keep up
	load           load

	unlisten    func() error   // closes the listener; only the first call has an effect
	epollEngine func() *native // starts it on first use
	portable    *portable
	sockets     sync.WaitGroup // counts the connections of the engines

	// mu guards the fields below.
	mu       sync.Mutex
	listener net.Listener // [Options.Listener], or the one of the epoll engine that wraps it
	accepted map[*acceptedConn]struct{}
	serving  sync.WaitGroup // counts the accepted connections
	engines  []engine
}

// Behind reports whether frames are queued faster than this process can write them. Clients that
// do not read have no effect on it.
func (s *Server) Behind() bool { return s.behind.Load() > 0 }

// engine manages upgraded connections.
type engine interface {
	each(yield func(*Conn) bool) // all connections, including those that are closing
	abort()                      // closes all connections without a closing handshake
	stop()                       // ends the goroutines after the last connection has ended
}

// New returns a server. It starts with [Server.Run].
func New(opts Options) *Server {
	opts = opts.withDefaults()
	s := &Server{
		opts:     opts,
		start:    time.Now(),
		listener: opts.Listener,
		accepted: map[*acceptedConn]struct{}{},
	}

	var mounts []MountConfig
	for i, m := range opts.Mounts {
		s.mounts = append(s.mounts, &mount{Path: m.Path, Admit: m.Admit, index: i, server: s})
		mounts = append(mounts, m.MountConfig)
	}
	s.settings = live.Fixed(*s.NewSettings(opts.Limits, mounts))

	s.unlisten = sync.OnceValue(s.closeListener)
	s.portable = newPortable(s)
	s.engines = []engine{s.portable}
	s.epollEngine = sync.OnceValue(s.startNative)
	return s
}

// Count returns the number of sockets, including those that are closing.
func (s *Server) Count() int { return int(s.count.open.Load()) }

// Open returns the number of sockets that are not closing.
func (s *Server) Open() int { return int(max(s.count.open.Load()-s.count.closing.Load(), 0)) }

// Refuse rejects new clients with 503 and closes HTTP connections after their next
// response, or accepts clients again. Open sockets stay open.
func (s *Server) Refuse(on bool) { s.refusing.Store(on) }

// StopListening closes the listener permanently. The kernel then refuses new connections, so
// load balancers try another server. Open connections stay open. Run continues until
// its context ends.
func (s *Server) StopListening() {
	s.listenerClosed.Store(true)
	_ = s.unlisten() // Run returns the error
}

// leaving reports whether new clients are rejected.
func (s *Server) leaving() bool { return s.refusing.Load() || s.draining.Load() }

// Opened returns the number of sockets since the start.
func (s *Server) Opened() uint64 { return s.Stats().Opened }

// Closed implements [transport.Server].
func (s *Server) Closed(why phx.Ending) uint64 { return uint64(s.count.closed[why].Load()) } //nolint:gosec // a count

// Stats returns the counters of the server.
func (s *Server) Stats() Stats { return s.count.stats() }

// All implements [transport.Server].
func (s *Server) All() iter.Seq[transport.Conn] {
	return func(yield func(transport.Conn) bool) {
		s.mu.Lock()
		engines := s.engines
		s.mu.Unlock()

		for _, e := range engines {
			more := true
			e.each(func(c *Conn) bool {
				more = yield(c)
				return more
			})
			if !more {
				return
			}
		}
	}
}

// queued returns the number of bytes in all send queues. It visits every socket, so call
// it only to collect metrics.
func (s *Server) queued() (bytes int64) {
	for c := range s.All() {
		bytes += int64(c.Info().Queued)
	}
	return bytes
}

// Run serves until ctx ends or the listener fails. Then it rejects new connections,
// closes all sockets at the same time with [wsframe.CodeRestart], completes the
// requests in progress, and returns after everything has ended. It cannot end a
// fallback handler that does not return.
func (s *Server) Run(ctx context.Context) error {
	if err := s.opts.validate(); err != nil {
		return err
	}
	unregister, err := s.register(s.opts.Meter)
	if err != nil {
		return err
	}
	defer unregister()

	runCtx, end := context.WithCancel(ctx)
	defer end()
	s.runCtx = runCtx
	s.http = s.httpServer()
	accepting := make(chan error, 1)
	listener := s.listen()
	go func() { accepting <- s.accept(ctx, listener) }()

	select {
	case <-ctx.Done():
		s.draining.Store(true)
		err = s.unlisten()
		err = errors.Join(err, <-accepting)
	case err = <-accepting:
		if s.listenerClosed.Load() {
			<-ctx.Done()
		}
		s.draining.Store(true)
		err = errors.Join(err, s.unlisten())
	}

	end()
	s.drain()
	return err
}

// drain ends all requests and sockets. [Server.draining] is already set.
func (s *Server) drain() {
	s.closeAll()
	s.eachAccepted(func(g *acceptedConn) {
		if !g.busy.Load() {
			_ = g.raw.Close() // an idle HTTP connection, or an incomplete handshake
		}
	})
	s.await(&s.serving, func() {
		s.eachAccepted(func(g *acceptedConn) { _ = g.raw.Close() }) // the request took longer than CloseWait
	})

	s.closeAll() // also the sockets that were opened since the first call
	s.await(&s.sockets, func() {
		for _, e := range s.engines {
			e.abort()
		}
	})

	for _, e := range s.engines {
		e.stop()
	}
}

func (s *Server) closeAll() {
	for c := range s.All() {
		c.Close(wsframe.CodeRestart, "")
	}
}

// await waits for a group. After [Limits.CloseWait], or when [Options.Abort] is closed,
// it calls cut and continues to wait. It also calls cut if the group has finished earlier.
func (s *Server) await(group *sync.WaitGroup, cut func()) {
	gone := make(chan struct{})
	go func() {
		group.Wait()
		close(gone)
	}()
	timeout := time.NewTimer(s.opts.Limits.CloseWait)
	defer timeout.Stop()

	select {
	case <-gone:
	case <-timeout.C:
	case <-s.opts.Abort:
	}
	cut()
	<-gone
}

func (s *Server) eachAccepted(do func(*acceptedConn)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for g := range s.accepted {
		do(g)
	}
}

// startNative starts the epoll engine, or returns nil if it is not available or not wanted.
func (s *Server) startNative() *native {
	if s.opts.Engine != Auto {
		return nil
	}

	e, err := newNative(s)
	if err != nil {
		if runtime.GOOS == "linux" {
			s.opts.Log.Warn("starting the epoll engine failed, using the portable engine", "error", err)
		}
		return nil
	}

	s.mu.Lock()
	s.engines = append(slices.Clip(s.engines), e)
	s.mu.Unlock()
	return e
}

// now returns the time since the server was created, in nanoseconds.
func (s *Server) now() int64 { return int64(time.Since(s.start)) }

// begin counts a connection before its handler exists. It reports whether the address
// is within its limit.
func (s *Server) begin(g *acceptedConn, c *Conn) (within bool) {
	g.adopted = true
	s.served(g)
	now := s.now()
	c.opened = uint32(time.Duration(now) / time.Second) //nolint:gosec // more than a century
	c.lastFrame.Store(now)

	s.sockets.Add(1)
	s.count.open.Add(1)
	s.count.opened.Add(1)
	return s.opts.Addresses.Enter(c.addr)
}

// createHandler creates the handler of a connection. The engine must already list the
// connection, so that either this method or [Server.drain] closes it when the server
// drains.
func (s *Server) createHandler(c *Conn, open func(transport.Conn) transport.Handler, within bool) {
	switch {
	case s.leaving():
		c.Close(wsframe.CodeRestart, "")
	case !within:
		c.Close(wsframe.CodePolicy, "too many sockets from this address")
	default:
		c.core.Open(c.settings(), func() transport.Handler { return open(c) })
	}
}

// end undoes begin after the connection is closed.
func (s *Server) end(c *Conn) {
	s.opts.Addresses.Leave(c.addr)
	s.recordEnding(c)

	if c.streams {
		s.count.streams.Add(-1)
	}
	s.count.closed[c.core.Cause()].Add(1)
	s.count.open.Add(-1)
	s.count.closing.Add(-1)
	s.load.connections.Add(-1)
	s.sockets.Done()
}
