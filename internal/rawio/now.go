package rawio

import (
	"net"
	"os"
	"time"
)

// ReadNow reads what has already arrived, and returns [os.ErrDeadlineExceeded] instead of waiting for more.
//
// c must have no deadline. It is in memory, or comes from [Wrap] on a system where that is [Supported]. A wrapper
// around it must pass its bytes unchanged, and return it from a method Unwrap.
func ReadNow(c net.Conn, p []byte) (int, error) {
	switch c := c.(type) {
	case interface{ readNow(p []byte) (int, error) }:
		return c.readNow(p)
	case interface{ Unwrap() net.Conn }:
		return ReadNow(c.Unwrap(), p)
	}

	// This would not do for a socket, because package net checks the deadline before it calls the kernel.
	if err := c.SetReadDeadline(time.Now()); err != nil {
		return 0, err
	}
	n, readErr := c.Read(p)
	if err := c.SetReadDeadline(time.Time{}); err != nil {
		return n, err
	}

	if os.IsTimeout(readErr) { // gRPC's bufconn has an error of its own
		return n, os.ErrDeadlineExceeded
	}
	return n, readErr
}

// HasUnread reports whether the kernel has bytes of a connection, or its end. It takes nothing, and another goroutine
// may be waiting in Read. It accepts the same wrappers as [ReadNow], and returns false for a connection in memory.
func HasUnread(c net.Conn) bool {
	switch c := c.(type) {
	case interface{ hasUnread() bool }:
		return c.hasUnread()
	case interface{ Unwrap() net.Conn }:
		return HasUnread(c.Unwrap())
	}
	return false
}
