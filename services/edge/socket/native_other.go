//go:build !linux

package socket

import "errors"

// native is not available on this system.
type native struct{ portable }

func newNative(*Server) (*native, error) {
	return nil, errors.New("the epoll engine needs Linux")
}

func (*native) adopt(*acceptedConn) error { return nil }
