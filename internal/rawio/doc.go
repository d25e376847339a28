// Package rawio makes system calls that cannot block without notifying Go's scheduler. After an
// idle moment, an ordinary call wakes the runtime's monitor thread, which then checks every 20
// microseconds whether the call has blocked. That costs more than a short read or write.
package rawio
