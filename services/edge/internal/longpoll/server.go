package longpoll

import (
	"context"
	"iter"
	"maps"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/skein-mesh/skein/internal/wait"
	"github.com/skein-mesh/skein/pkg/phx"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
	"github.com/skein-mesh/skein/services/edge/internal/live"
	"github.com/skein-mesh/skein/services/edge/internal/transport"
)

// Server manages the long-poll sessions of an edge. Create it with [New], call
// [Server.Run] once, and serve its [Server.Handler].
type Server struct {
	// Static after construction.
	opts     Options
	start    time.Time // measures elapsed time, because the wall clock can jump
	settings live.Value[Settings]
	ending   chan struct{} // capacity one; signals that ended or forwards has changed
	draining chan struct{} // closed when the server begins to drain

	count counters

	postBytes atomic.Int64 // of the POSTs that wait, see [postRoom]

	// mu guards the fields below.
	mu       sync.Mutex
	sessions map[secret]*Conn                 // including ended sessions whose client may still poll
	ended    []*Conn                          // sessions whose Handler.Closed may have to be called
	refusing bool                             // new sessions are rejected temporarily
	over     bool                             // new sessions are rejected permanently, because Run is ending
	forwards map[*context.CancelFunc]struct{} // requests to other edges
}

// New returns a server. It starts with [Server.Run].
func New(opts Options) *Server {
	s := &Server{
		opts:     opts,
		start:    time.Now(),
		ending:   make(chan struct{}, 1),
		draining: make(chan struct{}),
		sessions: map[secret]*Conn{},
		forwards: map[*context.CancelFunc]struct{}{},
	}
	s.settings = live.Fixed(*s.NewSettings(opts.Limits.OutboxBytes, opts.Limits.BodyBytes))
	return s
}

// Count returns the number of sessions, including those that are ending.
func (s *Server) Count() int { return int(s.count.open.Load()) }

// Open returns the number of sessions that have not ended.
func (s *Server) Open() int { return int(max(s.count.open.Load()-s.count.ended.Load(), 0)) }

// Opened returns the number of sessions since the start.
func (s *Server) Opened() uint64 { return s.count.opened.Load() }

// Closed implements [transport.Server].
func (s *Server) Closed(why phx.Ending) uint64 { return uint64(s.count.ends[why].Load()) } //nolint:gosec // a count

// Refuse rejects new sessions with 503, or accepts them again. Open sessions continue,
// but each response closes the HTTP connection, so that the next request can reach
// another edge.
func (s *Server) Refuse(on bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.refusing = on
}

// All implements [transport.Server].
func (s *Server) All() iter.Seq[transport.Conn] {
	return func(yield func(transport.Conn) bool) {
		for _, c := range s.snapshot() {
			if !yield(c) {
				return
			}
		}
	}
}

func (s *Server) snapshot() []*Conn {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Collect(maps.Values(s.sessions))
}

// Poll handles a request that another edge forwarded. It may wait for the window, and
// returns soon after ctx ends.
func (s *Server) Poll(ctx context.Context, req *meshv1.PollRequest) *meshv1.PollResponse {
	key, err := parseSecret(req.GetSession())
	if err != nil || req.GetEdge() != s.opts.Edge {
		return status(http.StatusGone)
	}
	return s.serve(ctx, key, req)
}

// serve handles a request for a session of this edge.
func (s *Server) serve(ctx context.Context, key secret, req *meshv1.PollRequest) *meshv1.PollResponse {
	c := s.session(key, req.GetMount())
	switch {
	case c == nil:
		return status(http.StatusGone)
	case req.GetPublish():
		return c.publish(ctx, req.GetMessages())
	}
	return c.poll(ctx, key)
}

// session returns a session of a mount, or nil if it does not exist.
func (s *Server) session(key secret, mount string) *Conn {
	s.mu.Lock()
	defer s.mu.Unlock()
	if c := s.sessions[key.session()]; c != nil && c.mount == mount {
		return c
	}
	return nil
}

// sweepInterval is the maximum delay of the end of a session after its 1.5 windows.
const sweepInterval = time.Second

// Run ends sessions that are not polled, until ctx ends. Then it rejects new sessions,
// ends all sessions, cancels requests that other edges do not complete in time, and
// returns after Closed was called for every handler.
func (s *Server) Run(ctx context.Context) error {
	unregister, err := s.count.observe(s.opts.Meter)
	if err != nil {
		return err
	}
	defer unregister()

	tick := time.NewTicker(min(sweepInterval, s.opts.Limits.Window/4))
	defer tick.Stop()
	for ctx.Err() == nil {
		select {
		case <-ctx.Done():
		case <-s.ending:
			s.notifyClosed()
		case now := <-tick.C:
			s.sweep(now)
		}
	}

	s.drain()
	return nil
}

func (s *Server) sweep(now time.Time) {
	for _, c := range s.snapshot() {
		stale := c.stale(now)
		if stale {
			s.mu.Lock()
			delete(s.sessions, c.secret)
			s.mu.Unlock()
		}
	}
}

// drain ends all sessions. Waiting polls return immediately, and other clients receive
// the end with their next poll.
func (s *Server) drain() {
	s.mu.Lock()
	s.over = true
	s.mu.Unlock()
	close(s.draining)

	for _, c := range s.snapshot() {
		c.core.Close(phx.EndedRestart, "")
		if s.opts.Solo != nil { // the client has had its time to respond
			c.announceEnd()
			c.endPosts()
		}
	}

	late := time.NewTimer(passTime)
	defer late.Stop()
	s.notifyClosed()
	for !s.finished() {
		select {
		case <-late.C:
			s.cut()
		case <-s.ending:
		}
		s.notifyClosed()
	}
}

// finished reports whether Closed was called for every handler and no request to
// another edge is in progress.
func (s *Server) finished() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.Count() == 0 && len(s.forwards) == 0
}

// add stores a session. It returns false if new sessions are rejected.
func (s *Server) add(c *Conn) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.over || s.refusing {
		return false
	}

	s.sessions[c.secret] = c
	s.count.open.Add(1)
	s.count.opened.Add(1)
	return true
}

// scheduleClosed makes [Server.Run] call Handler.Closed for an ended session. The caller cannot do
// it, because it may hold locks that the handler needs.
func (s *Server) scheduleClosed(c *Conn) {
	s.mu.Lock()
	s.ended = append(s.ended, c)
	s.mu.Unlock()
	wait.Wake(s.ending)
}

func (s *Server) notifyClosed() {
	s.mu.Lock()
	ended := s.ended
	s.ended = nil
	s.mu.Unlock()

	for _, c := range ended {
		c.notifyClosed()
	}
}

// handlerClosed updates the counters after Handler.Closed was called.
func (s *Server) handlerClosed(c *Conn) {
	s.opts.Addresses.Leave(c.addr)
	s.count.open.Add(-1)
	s.count.ended.Add(-1)
	wait.Wake(s.ending)
}
