// Package rawio bypasses Go's scheduler for system calls that cannot block. After an
// idle moment, an ordinary call wakes the runtime's monitor thread, which then checks every 20
// microseconds whether the call has blocked. That costs more than a short read or write.
//
// For load generators, it also has a timer of the kernel, which is more precise than those of the scheduler.
package rawio
