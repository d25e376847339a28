package server

import (
	"context"
	"net"
	"time"
)

// abruptListener closes its connections soon after itself. A stopping server would otherwise wait for
// every handshake, even for that of a caller that never sends a byte.
type abruptListener struct {
	net.Listener

	grace time.Duration
	open  context.Context
	end   context.CancelFunc
}

func newAbruptListener(ctx context.Context, l net.Listener, grace time.Duration) abruptListener {
	open, end := context.WithCancel(context.WithoutCancel(ctx))
	return abruptListener{l, grace, open, end}
}

// Accept implements [net.Listener].
func (l abruptListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	forget := context.AfterFunc(l.open, func() { _ = conn.Close() }) // fails only if it is closed already
	return &abruptConn{conn, forget}, nil
}

// Close implements [net.Listener].
func (l abruptListener) Close() error {
	time.AfterFunc(l.grace, l.end)
	return l.Listener.Close()
}

type abruptConn struct {
	net.Conn

	forget func() bool
}

// Close implements [net.Conn].
func (c *abruptConn) Close() error {
	c.forget()
	return c.Conn.Close()
}
