package edge

import (
	"slices"
	"sync/atomic"

	"github.com/skein-mesh/skein/services/edge/internal/drain"
	"github.com/skein-mesh/skein/services/edge/internal/socket"
	"github.com/skein-mesh/skein/services/edge/internal/transport"
)

// clients has the connections of all transports, and the state of their end. All methods may be called concurrently.
// Each channel is closed at most once, and restarting is set before restart is closed.
type clients struct {
	// Static after [New].
	sockets   *socket.Server
	mounts    []*mountServer
	abandoned chan struct{} // closed when a stop no longer waits for clients
	restart   chan struct{} // closed when the only edge is to close all connections
	served    chan struct{} // closed after the work of the last client

	restarting atomic.Bool   // the only edge is closing all connections, and their clients wait for the next process
	lastID     atomic.Uint64 // of a connection
	explained  atomic.Uint64 // connections that were opened only to tell a rejected client the reason
}

func newClients() *clients {
	return &clients{abandoned: make(chan struct{}), restart: make(chan struct{}), served: make(chan struct{})}
}

// nextID returns a new connection id, unique for all transports and starting at 1.
func (cs *clients) nextID() uint64 { return cs.lastID.Add(1) }

// connections returns the number of connections at the listener, and their limit.
func (cs *clients) connections() (now, limit int) { return cs.sockets.Connections() }

// httpServers yields the HTTP transports of all mounts.
func (cs *clients) httpServers(yield func(httpTransport) bool) {
	for _, p := range cs.mounts {
		for _, s := range p.transports {
			if !yield(s) {
				return
			}
		}
	}
}

// servers yields what holds connections, over all transports.
func (cs *clients) servers(yield func(transport.Server) bool) {
	if !yield(cs.sockets) {
		return
	}
	for s := range cs.httpServers {
		if !yield(s) {
			return
		}
	}
}

// needsListener reports whether clients with a session may open further HTTP connections.
func (cs *clients) needsListener() bool {
	for s := range cs.httpServers {
		if s.Count() > 0 {
			return true
		}
	}
	return false
}

// mountAt returns the mount with a path.
func (cs *clients) mountAt(path string) *mountServer {
	return cs.mounts[slices.IndexFunc(cs.mounts, func(p *mountServer) bool { return p.path == path })]
}

// conns yields every connection.
func (cs *clients) conns(yield func(conn) bool) {
	for s := range cs.servers {
		for c := range s.All() {
			if !yield(conn{c}) {
				return
			}
		}
	}
}

// all is like conns, for other packages.
func (cs *clients) all(yield func(transport.Conn) bool) {
	cs.conns(func(c conn) bool { return yield(c.Conn) })
}

// connsByUser yields the connections with their users, which may be empty.
func (cs *clients) connsByUser(yield func(string, transport.Conn) bool) {
	for c := range cs.conns {
		s := c.session()
		if s == nil {
			continue
		}
		if !yield(s.Info().User, c.Conn) {
			return
		}
	}
}

// movable yields every connection for package drain.
func (cs *clients) movable(yield func(drain.Conn) bool) {
	for c := range cs.conns {
		var next drain.Conn = c
		if cs.restarting.Load() {
			next = restartingConn{c}
		}
		if !yield(next) {
			return
		}
	}
}

// refuse rejects new clients, or accepts them again.
func (cs *clients) refuse(on bool) {
	for s := range cs.servers {
		s.Refuse(on)
	}
}

// stopListening closes the listener for clients.
func (cs *clients) stopListening() { cs.sockets.StopListening() }

// count is the number of connections, also of those that are closing.
func (cs *clients) count() (n int) {
	for s := range cs.servers {
		n += s.Count()
	}
	return n
}

// awaited returns the number of connections for which a drain waits.
func (cs *clients) awaited() int {
	select {
	case <-cs.abandoned:
		return 0
	default:
		return cs.count()
	}
}

// open is the number of connections that are not closing.
func (cs *clients) open() (n int) {
	for s := range cs.servers {
		n += s.Open()
	}
	return n
}

// opened is how many connections were opened so far.
func (cs *clients) opened() (n uint64) {
	for s := range cs.servers {
		n += s.Opened()
	}
	return n
}
