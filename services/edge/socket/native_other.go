//go:build !linux

package socket

import (
	"errors"
	"net"
)

// native is not available on this system.
type native struct{ portable }

func newNative(*Server) (*native, error) {
	return nil, errors.New("the epoll engine needs Linux")
}

func (*native) adopt(*acceptedConn) error { return nil }

func nativeListener(o Options) net.Listener { return o.Listener }

func isTCP(conn net.Conn) bool {
	_, ok := conn.(*net.TCPConn)
	return ok
}
