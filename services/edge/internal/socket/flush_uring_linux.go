package socket

import (
	"golang.org/x/sys/unix"

	"github.com/skein-mesh/skein/services/edge/internal/socket/uring"
)

const (
	ringEntries = 64        // sockets per system call; the garbage collector waits for its end
	ringBytes   = 256 << 10 // gathered frames per system call
)

// openRing creates the io_uring if the options and the kernel allow it. It returns a
// function that closes it.
func (f *flusher) openRing() (release func()) {
	if f.server.opts.Writer == WriteCalls {
		return func() {}
	}

	ring, err := uring.New(ringEntries)
	if err != nil {
		if f.server.opts.Writer == UringWriter {
			f.server.opts.Log.Warn("io_uring is not available, using send(2)", "error", err)
		}
		return func() {}
	}

	f.ring, f.gather = ring, make([]byte, 0, ringBytes)
	return f.dropRing
}

func (f *flusher) dropRing() {
	if f.ring == nil {
		return
	}
	if err := f.ring.Close(); err != nil {
		f.server.opts.Log.Warn("closing the io_uring failed", "error", err)
	}
	f.ring = nil
}

// flushRing writes once to each connection of the batch, with one system call for many
// connections. A connection with remaining frames is marked again. A connection with a
// full send buffer waits for an event, as after send(2).
func (f *flusher) flushRing() {
	used := 0 // bytes of f.gather
	for _, c := range f.batch {
		bufferFull := used > ringBytes-gatherBytes
		if f.ring != nil && (f.ring.Full() || bufferFull) {
			f.submit()
			f.watch.Begin() // a batch can have every socket
			used = 0
		}

		if f.ring == nil { // the io_uring failed during this batch
			f.flush(c)
			continue
		}
		w, ok := f.next(c, f.gather[used:used])
		if ok {
			used += len(w.data)
			f.ring.Send(int(c.fd), w.data, len(f.flight))
			f.flight = append(f.flight, w)
		}
	}

	if f.ring != nil {
		f.submit()
	}
}

// submit performs the queued sends. If the io_uring fails, the results of some sends
// are unknown, so their connections are closed.
func (f *flusher) submit() {
	err := f.ring.Submit(func(tag, n int, err error) {
		f.finishWrite(f.flight[tag], n, err)
		f.flight[tag] = write{}
	})
	if err != nil {
		f.server.opts.Log.Error("io_uring failed, using send(2)", "error", err)
		f.dropRing()
		for _, w := range f.flight {
			if w.conn != nil {
				f.finishWrite(w, 0, unix.ECANCELED)
			}
		}
	}

	clear(f.flight)
	f.flight = f.flight[:0]
}
