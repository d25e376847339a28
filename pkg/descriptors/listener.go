package descriptors

import (
	"context"
	"net"
	"sync"
	"sync/atomic"

	"github.com/skein-mesh/skein/internal/rawio"
	"github.com/skein-mesh/skein/pkg/refusal"
)

// Limiter bounds the connections that a process accepts, together with those that it opens for
// single calls.
type Limiter struct {
	// Static after construction.
	budget   func() Budget
	refusals *refusal.Log

	open   atomic.Int64
	dialed atomic.Int64 // part of open
}

// NewLimiter returns a limiter with the given budget, usually [Available].
func NewLimiter(budget func() Budget, refusals *refusal.Log) *Limiter {
	return &Limiter{budget: budget, refusals: refusals}
}

// Listen returns a listener that closes connections beyond the budget immediately. gRPC
// and HTTP clients then try another address.
func (l *Limiter) Listen(listener net.Listener) net.Listener {
	return &limitedListener{Listener: listener, limiter: l}
}

type limitedListener struct {
	net.Listener
	limiter *Limiter
}

// Accept implements [net.Listener].
func (l *limitedListener) Accept() (net.Conn, error) {
	for {
		conn, err := l.Listener.Accept()
		if err != nil {
			return nil, err //nolint:wrapcheck // servers check its type
		}
		open, budget := l.limiter.open.Add(1), l.limiter.budget()
		if open <= int64(budget.Connections) {
			return &limitedConn{Conn: rawio.Wrap(conn), release: sync.OnceFunc(func() { l.limiter.open.Add(-1) })}, nil
		}
		l.limiter.open.Add(-1)
		l.limiter.refusals.Add(context.Background(), refusal.Descriptors, conn.RemoteAddr().String(), //nolint:forbidigo // Accept has no context
			"connection closed: the process is at its limit of descriptors, raise it (ulimit -n) or add members", "connections", budget.Connections)
		_ = conn.Close() // nothing was received or sent
	}
}

// limitedConn counts until it is closed.
type limitedConn struct {
	net.Conn
	release func()
}

// Close implements [net.Conn].
func (c *limitedConn) Close() error {
	defer c.release()
	return c.Conn.Close() //nolint:wrapcheck // this is the connection for its user
}
