package grpccall

import (
	"context"
	"net"

	"google.golang.org/grpc/peer"
)

// A process that contains all services knows where each connection comes from. It marks the local
// address, which TLS and gRPC pass on, and which no caller can choose.
type ownAddress struct{ net.Addr }

type marked struct {
	net.Conn

	local net.Addr
}

// LocalAddr implements [net.Conn].
func (c marked) LocalAddr() net.Addr { return c.local }

// MarkOwn marks an accepted connection from a service of the same process. It needs no TLS, and may
// make all calls.
func MarkOwn(c net.Conn) net.Conn { return marked{c, ownAddress{c.LocalAddr()}} }

// IsOwn reports whether a connection comes from [MarkOwn].
func IsOwn(c net.Conn) bool {
	_, own := c.LocalAddr().(ownAddress)
	return own
}

// FromOwn reports whether a call came over a connection of [MarkOwn].
func FromOwn(ctx context.Context) bool {
	from, ok := peer.FromContext(ctx)
	if ok {
		_, ok = from.LocalAddr.(ownAddress)
	}
	return ok
}
