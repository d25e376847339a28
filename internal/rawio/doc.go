// Package rawio bypasses Go's scheduler for system calls that cannot block. After an
// idle moment, an ordinary call wakes the runtime's monitor thread, which then checks every 20
// microseconds whether the call has blocked. That costs more than a short read or write.
package rawio
