package backlog

// Fits reports whether the queue of the client may contain the given number of bytes.
// It reads the clock only above the limit.
//
// Deprecated: Use [Queue.Push], which also leaves room for large frames.
func (r *Reader) Fits(waiting int, l Limits) bool { return r.fits(waiting, 0, l) }
