package socket

import (
	"errors"
	"sync"

	"golang.org/x/sys/unix"

	"github.com/skein-mesh/skein/internal/proc"
	"github.com/skein-mesh/skein/internal/rawio"
	"github.com/skein-mesh/skein/internal/wait"
	"github.com/skein-mesh/skein/pkg/wsframe"
	"github.com/skein-mesh/skein/services/edge/internal/socket/uring"
	"github.com/skein-mesh/skein/services/edge/internal/transport"
)

// maxExtraWrites limits the writes to one socket for which the other sockets wait.
const maxExtraWrites = 32

// flusher writes the send queues of its connections. New frames are queued while it works
// through the marked connections. Under load, one write therefore carries several
// frames; without load, frames are written immediately.
//
// Until it breaks, a connection with queued frames is in dirty, batch or long. Only one whose send buffer is full is
// blocked instead, and its loop marks it again when the kernel reports room.
type flusher struct {
	server *Server
	watch  *proc.Loop
	wake   chan struct{} // capacity one
	done   chan struct{}

	// mu guards dirty, the connections with queued frames. Each is listed once.
	mu    sync.Mutex
	dirty []*nativeConn

	// Owned by run.
	batch     []*nativeConn
	long      []*nativeConn // of the batch, whose send queue is still half full after its write
	frames    []wsframe.Frame
	offset    int // bytes of the first frame that were already written
	gather    []byte
	uncounted writeCounts
	behind    int32       // 1 while this flusher counts in [Server.behind], otherwise 0
	ring      *uring.Ring // nil if the flusher uses send(2)
	flight    []write     // the writes that are queued in ring

	plaintext []byte // frames that are gathered for encryption
}

// write is the data of one system call for one socket.
type write struct {
	conn      *nativeConn
	data      []byte
	encrypted int // with TLS: bytes of the send queue in data, which leave it even if the socket is full
}

// writeCounts counts the work of a flusher since the last call of count.
type writeCounts struct{ frames, bytes, writes, stalls int64 }

func newFlusher(s *Server) *flusher {
	return &flusher{
		server: s,
		watch:  s.opts.Watchdog.Add("writes to sockets"),
		wake:   make(chan struct{}, 1),
		done:   make(chan struct{}),
		gather: make([]byte, 0, gatherBytes),

		plaintext: make([]byte, 0, encryptBytes),
	}
}

// mark adds a connection to the dirty list. [transport.Duplex.Schedule] prevents duplicates.
func (f *flusher) mark(c *nativeConn) {
	f.mu.Lock()
	f.dirty = append(f.dirty, c)
	first := len(f.dirty) == 1
	f.mu.Unlock()
	if first {
		wait.Wake(f.wake)
	}
}

func (f *flusher) run() {
	defer f.openRing()() // This opens the ring now, and closes it on return.
	for {
		select {
		case <-f.wake:
		case <-f.done:
			return
		}

		for {
			found := f.take()
			if !found {
				break
			}
			f.watch.Begin()
			f.round()
		}
		f.watch.End()
		f.setBehind(false)
	}
}

// round writes the send queues of the batch.
func (f *flusher) round() {
	sockets := len(f.batch)
	f.flushBatch()
	// A few long queues may only belong to busy sockets. With more than a quarter, the flusher counts as too slow.
	f.setBehind(4*len(f.long) > sockets)
	f.catchUp()
	f.count()
}

// flushBatch writes once to each connection of the batch.
func (f *flusher) flushBatch() {
	if f.ring != nil && len(f.batch) > 1 {
		f.flushRing()
	} else {
		for i, c := range f.batch {
			f.flush(c)
			if i%ringEntries == ringEntries-1 {
				f.watch.Begin() // a batch can have every socket
			}
		}
	}
	clear(f.batch)
}

// catchUp gives further writes to a few long send queues. A busy flusher would otherwise limit each
// socket to the rate of the majority, and one that receives more would be closed as too slow.
func (f *flusher) catchUp() {
	for i := 0; i < maxExtraWrites && len(f.long) > 0 && f.behind == 0; i++ {
		f.batch, f.long = f.long, f.batch[:0]
		f.flushBatch()
	}

	for _, c := range f.long {
		f.mark(c)
	}
	clear(f.long)
	f.long = f.long[:0]
}

// setBehind records whether many send queues stay long although their sockets accept data.
func (f *flusher) setBehind(behind bool) {
	var part int32
	if behind {
		part = 1
	}
	if part != f.behind {
		f.server.behind.Add(part - f.behind)
		f.behind = part
	}
}

func (f *flusher) take() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.batch, f.dirty = f.dirty, f.batch[:0]
	return len(f.batch) > 0
}

func (f *flusher) count() {
	n := &f.server.count
	n.framesOut.Add(f.uncounted.frames)
	n.bytesOut.Add(f.uncounted.bytes)
	n.writeCalls.Add(f.uncounted.writes)
	if f.uncounted.stalls > 0 {
		n.stalled.Add(f.uncounted.stalls)
	}
	f.uncounted = writeCounts{}
}

// flush writes once to a connection, with send(2).
func (f *flusher) flush(c *nativeConn) {
	w, ok := f.next(c, f.gather[:0])
	if ok {
		n, err := rawio.Write(int(c.fd), w.data)
		f.finishWrite(w, n, err)
	}
}

// next returns the next write of a connection, which may use buf, or false if there is
// none. The caller must pass the write to finishWrite.
func (f *flusher) next(c *nativeConn, buf []byte) (write, bool) {
	prepared := f.prepare(c)
	if !prepared {
		return write{}, false
	}
	defer clear(f.frames)

	if c.tls == nil {
		data, _ := gather(buf, f.frames, f.offset)
		return write{conn: c, data: data}, true
	}

	w, err := f.encrypt(c, buf)
	if err != nil {
		f.finishWrite(w, 0, err)
	}
	return w, err == nil
}

// prepare copies the queued frames to f.frames and reserves the file descriptor. It
// returns false if there is nothing to write.
func (f *flusher) prepare(c *nativeConn) bool {
	c.core.Mu.Lock()
	defer c.core.Mu.Unlock()

	if c.core.Phase() == transport.Gone || c.broken {
		return false
	}
	if !c.pending() {
		c.drained()
		return false
	}

	f.frames, f.offset = c.core.Out.Take(f.frames)
	c.writing, c.writable = true, false
	return true
}

// finishWrite records n written bytes and releases the file descriptor.
func (f *flusher) finishWrite(w write, n int, err error) {
	c, done := w.conn, n
	if c.tls != nil {
		c.tls.Unsent(w.data[n:])
		done = w.encrypted
	}

	c.core.Mu.Lock()
	defer c.core.Mu.Unlock()
	c.writing = false
	if c.core.Phase() == transport.Gone {
		c.closeNotify()
		_ = unix.Close(int(c.fd)) // the loop did not close it, because writing was set
		return
	}

	before := c.core.Out.Len()
	c.core.Out.Progress(n)
	c.core.Out.Written(done)
	f.uncounted.frames += int64(before - c.core.Out.Len())
	f.uncounted.bytes += int64(done)
	f.uncounted.writes++

	full := errors.Is(err, unix.EAGAIN)
	switch {
	case full && !c.writable: // otherwise the event has already arrived, during the write
		f.uncounted.stalls++
		c.blocked = true
		if !c.stalled {
			c.stalled = true
			c.watch()
		}
	case err != nil && !full && !errors.Is(err, unix.EINTR):
		c.broken = true
		c.Nudge()
	case c.pending() && !c.core.Out.HasRoom(f.server.settings().conns.Backlog):
		f.long = append(f.long, c)
	case c.pending(): // other connections are first
		f.mark(c)
	default:
		c.drained()
	}
}

// drained is called when the send queue is empty; core.Mu is held.
func (c *nativeConn) drained() {
	c.core.Drained()
	if c.core.Phase() != transport.Closing {
		return
	}

	if c.shutdownWrite {
		c.closeNotify()
		_ = unix.Shutdown(int(c.fd), unix.SHUT_WR) // if the connection is broken, the loop handles it
	}
	if c.peerDone {
		c.Nudge()
	}
}
