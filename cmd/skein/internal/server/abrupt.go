package server

import (
	"context"
	"net"
)

// abruptListener closes its connections with itself. A stopping gRPC server would otherwise wait for
// every handshake, even for that of a caller that never sends a byte.
type abruptListener struct {
	net.Listener

	open context.Context
	end  context.CancelFunc
}

func newAbruptListener(ctx context.Context, l net.Listener) abruptListener {
	open, end := context.WithCancel(context.WithoutCancel(ctx))
	return abruptListener{l, open, end}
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
	l.end()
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
