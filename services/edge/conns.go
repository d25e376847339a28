package edge

import (
	"github.com/skein-mesh/skein/pkg/wsframe"
	"github.com/skein-mesh/skein/services/edge/internal/drain"
	"github.com/skein-mesh/skein/services/edge/session"
	"github.com/skein-mesh/skein/services/edge/transport"
)

// Sessions look for this method of a connection at run time.
var _ session.PacedConn = transport.Outbox(nil)

// Transports look for this method of a handler at run time.
var _ transport.EndHandler = (*session.Session)(nil)

// conn is the connection of a client, for operators, backends and drains.
type conn struct{ transport.Conn }

// session returns the session of the connection, or nil before it exists.
func (c conn) session() *session.Session {
	s, _ := c.Handler().(*session.Session)
	return s
}

// Info implements [drain.Conn]. A connection without a session is still connecting.
func (c conn) Info() transport.Info {
	i, s := c.Conn.Info(), c.session()
	i.NoPending = i.NoPending && s != nil && s.NoPending()
	return i
}

// Move implements [drain.Conn].
func (c conn) Move(reason string) bool {
	if s := c.session(); s != nil {
		if suspender, ok := c.Conn.(transport.Suspender); ok {
			suspender.SuspendOnMove(s.Info().Topics)
		}
		return s.Move(reason)
	}
	return c.Close(wsframe.CodeRestart, reason)
}

// conns yields every connection.
func (e *Edge) conns(yield func(conn) bool) {
	for s := range e.servers {
		for c := range s.All() {
			if !yield(conn{c}) {
				return
			}
		}
	}
}

// finishing returns the sessions that handle messages without a connection: those of closed
// connections, and those of HTTP requests. A session enters this list before its connection
// leaves [Edge.conns].
func (e *Edge) finishing() (all []*session.Session) {
	for _, shared := range e.current().sessions {
		all = append(all, shared.Finishing()...)
	}
	return all
}

// movable yields every connection for package drain.
func (e *Edge) movable(yield func(drain.Conn) bool) {
	for c := range e.conns {
		if !yield(c) {
			return
		}
	}
}

// refuse rejects new clients, or accepts them again.
func (e *Edge) refuse(on bool) {
	for s := range e.servers {
		s.Refuse(on)
	}
}

// stopListening closes the listener for clients.
func (e *Edge) stopListening() { e.sockets.StopListening() }

// count is the number of connections, also of those that are closing.
func (e *Edge) count() (n int) {
	for s := range e.servers {
		n += s.Count()
	}
	return n
}

// open is the number of connections that are not closing.
func (e *Edge) open() (n int) {
	for s := range e.servers {
		n += s.Open()
	}
	return n
}

// opened is how many connections were opened so far.
func (e *Edge) opened() (n uint64) {
	for s := range e.servers {
		n += s.Opened()
	}
	return n
}
