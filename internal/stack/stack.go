// Package stack sizes the stacks of short goroutines.
package stack

import "runtime"

// Grow gives a new goroutine a stack of 16 KiB, while the stack is almost empty. Otherwise the
// runtime copies it several times, with all its frames. A handshake and a gRPC call need that size.
//
//go:noinline
func Grow() {
	var frame [10 << 10]byte
	runtime.KeepAlive(&frame)
}
