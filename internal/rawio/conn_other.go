//go:build !linux

package rawio

import "net"

// Wrap returns c, because only Linux has stable numbers of system calls.
func Wrap(c net.Conn) net.Conn { return c }
