// Package proc tends the process itself: its heap, the stacks of its goroutines, its output, and
// its reports to systemd.
package proc

import "runtime"

// GrowStack gives a new goroutine a stack of 16 KiB, while the stack is almost empty. Otherwise the
// runtime copies it several times, with all its frames. A handshake and a gRPC call need that size.
//
//go:noinline
func GrowStack() {
	var frame [10 << 10]byte
	runtime.KeepAlive(&frame)
}
