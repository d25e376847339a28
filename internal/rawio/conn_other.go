//go:build !linux

package rawio

import "net"

// Supported reports whether [Wrap] has an effect on this system.
const Supported = false

// Wrap returns c, because only Linux has stable numbers of system calls.
func Wrap(c net.Conn) net.Conn { return c }
