package socket

import (
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"github.com/skein-mesh/skein/internal/proc"
	"github.com/skein-mesh/skein/pkg/phx"
	"github.com/skein-mesh/skein/pkg/wsframe"
	"github.com/skein-mesh/skein/services/edge/internal/backlog"
	"github.com/skein-mesh/skein/services/edge/internal/socket/accept"
	"github.com/skein-mesh/skein/services/edge/internal/transport"
)

const (
	readBuffer = 64 << 10 // of a loop, shared by all of its connections
	maxEvents  = 256      // per system call
)

// loop waits for events of many sockets and reads from them.
type loop struct {
	// Static after construction.
	server   *Server
	flusher  *flusher
	epoll    *epoll
	watch    *proc.Loop
	requests *accept.Poller // has the listener, and the connections that are no WebSockets

	stopping atomic.Bool

	table table

	// inbox guards posts, the connections whose state has changed outside the loop. [loop.attend] handles each.
	inbox sync.Mutex
	posts []*nativeConn

	// Owned by run.
	now   int64
	buf   []byte
	ready [maxEvents]*nativeConn // of the current events
	again []*nativeConn          // connections with more data than one buffer
	spare []*nativeConn          // reusable array for again, and for the chunks of the scan

	scanned int // index of the table at which the scan continues

	inflater  wsframe.Inflater // shared by all connections
	plaintext []byte           // likewise

	attended []*nativeConn // spare array for posts
	frames   int64         // received since the last update of the counters
	bytes    int64         // likewise
}

func newLoop(s *Server) (*loop, error) {
	e, err := newEpoll()
	if err != nil {
		return nil, err
	}
	return &loop{
		server: s, flusher: newFlusher(s), epoll: e, watch: s.opts.Watchdog.Add("reads sockets"),
		requests: accept.NewPoller(e.fd), buf: make([]byte, readBuffer),
	}, nil
}

func (l *loop) release() {
	_ = l.epoll.file.Close() // nothing can be done about an error
}

func (l *loop) stop() {
	l.stopping.Store(true)
	l.wake()
}

// wake interrupts the wait for events, by moving its deadline into the past.
func (l *loop) wake() { l.epoll.setDeadline(time.Unix(1, 0)) }

// post makes the loop check the state of a connection soon.
func (l *loop) post(c *nativeConn) {
	l.inbox.Lock()
	l.posts = append(l.posts, c)
	first := len(l.posts) == 1
	l.inbox.Unlock()
	if first {
		l.wake()
	}
}

func (l *loop) run() {
	defer l.release()
	every := l.scanInterval()
	for nextScan := time.Now().Add(every); ; {
		l.epoll.setDeadline(nextScan) // undoes wake, so its reasons are checked afterwards
		if l.stopping.Load() {
			return
		}
		l.epoll.serve(l.handle)
		if time.Until(nextScan) <= 0 {
			complete := l.scan() // otherwise, the events that wait come before its next step
			if complete {
				nextScan = time.Now().Add(every)
			}
		}
	}
}

// handle handles events and posts. It reports whether a socket has more data, or more posts wait.
func (l *loop) handle(events []unix.EpollEvent) (more bool) {
	l.watch.Begin()
	defer l.watch.End()
	l.now = l.server.now()

	conns := l.ready[:len(events)]
	l.table.resolve(events, conns)
	for i, c := range conns {
		if c != nil {
			l.event(c, events[i].Events)
		} else {
			l.requests.Notify(events[i])
		}
	}
	clear(conns)

	l.readAgain()
	morePosts := l.attendPosts()

	if l.bytes > 0 {
		l.server.count.framesIn.Add(l.frames)
		l.server.count.bytesIn.Add(l.bytes)
		l.frames, l.bytes = 0, 0
	}
	return len(l.again) > 0 || morePosts
}

// scanInterval returns the time between two scans, which is the resolution of the
// timeouts.
func (l *loop) scanInterval() time.Duration {
	shortest := l.server.opts.Limits.CloseWait
	for _, m := range l.server.mounts {
		shortest = min(shortest, m.config().IdleTimeout)
	}
	return min(max(shortest/8, 5*time.Millisecond), time.Second)
}

// event handles the epoll events of a connection.
func (l *loop) event(c *nativeConn, mask uint32) {
	const ends = accept.Ends
	c.core.Mu.Lock()
	unblocked := false // The send buffer was full, and the flusher must try again.
	if mask&(unix.EPOLLOUT|ends) != 0 {
		unblocked, c.blocked = c.blocked, false
		c.writable = c.writable || c.writing
	}
	readable := c.ready && !c.core.Parked && c.core.Phase() != transport.Gone
	c.core.Mu.Unlock()

	if unblocked {
		c.Flush()
	}
	c.hangup = c.hangup || mask&ends != 0
	if readable && mask&(unix.EPOLLIN|ends) != 0 {
		l.read(c)
	}
}

// attendPosts handles the next posts, and reports whether more wait. A disconnect can post every socket at once.
func (l *loop) attendPosts() (more bool) {
	l.inbox.Lock()
	list := l.posts
	more = len(list) > scanChunk
	if more {
		list, l.posts = list[:scanChunk:scanChunk], list[scanChunk:]
	} else {
		l.posts = l.attended
	}
	l.inbox.Unlock()

	for _, c := range list {
		l.attend(c)
	}
	clear(list)
	l.attended = list[:0]
	return more
}

// attend handles a state change by another goroutine or by the handler.
func (l *loop) attend(c *nativeConn) {
	c.core.Mu.Lock()
	if !c.ready || c.core.Phase() == transport.Gone {
		c.core.Mu.Unlock()
		return
	}
	parked := false
	if c.core.Parked {
		parked = c.core.Park()
	}
	over := c.core.Intake() >= transport.Remainder
	finished := c.broken || c.flushed()
	c.core.Mu.Unlock()

	if finished {
		l.finish(c)
		return
	}
	if over {
		l.readRemainder(c)
	}
	if parked {
		return
	}

	unparsed := c.takeUnparsed()
	if len(unparsed) > 0 {
		// These bytes are not in the shared read buffer, so input may keep them.
		readOn := l.input(c, unparsed, true)
		if !readOn {
			return
		}
	}
	l.read(c) // the loop ignored the events of data that arrived during the pause
}

// finish closes a connection. Only the loop closes file descriptors, so that it never
// reads from a descriptor that the kernel has reused. If the flusher is writing, the
// flusher closes the descriptor instead.
func (l *loop) finish(c *nativeConn) {
	l.readRemainder(c)

	c.core.Mu.Lock()
	if c.core.Phase() == transport.Gone {
		c.core.Mu.Unlock()
		return
	}
	if c.core.Phase() == transport.Closing && !c.peerDone {
		// The client did not respond. With a linger time of 0, the close drops unsent data and resets the connection.
		_ = unix.SetsockoptLinger(int(c.fd), unix.SOL_SOCKET, unix.SO_LINGER, &unix.Linger{Onoff: 1})
	}
	c.lose()
	c.core.Out = backlog.Queue{}

	l.table.remove(c) // before the flusher can close the descriptor
	writing := c.writing
	if !writing {
		c.closeNotify()
	}
	c.core.Mu.Unlock()

	if !writing {
		_ = unix.Close(int(c.fd)) // the descriptor is closed even after an error
	}
	c.unparsed, c.decoder = nil, wsframe.Decoder{}
	l.server.end(&c.Conn)
}

// scan closes connections after their timeouts and frees unused memory. It visits one chunk of the table, and reports
// whether that was the last one.
func (l *loop) scan() (complete bool) {
	l.watch.Begin()
	defer l.watch.End()

	var more bool
	l.spare, more = l.table.chunk(l.spare[:0], l.scanned)
	for _, c := range l.spare {
		c.core.Mu.Lock()
		c.core.Out.Trim()
		if c.ready {
			c.core.CloseIfStuck(c.settings())
		}
		late := c.ready && c.core.Phase() == transport.Closing && l.now > c.deadline
		open := c.core.Phase() == transport.Open && c.ready
		silent := time.Duration(l.now - c.lastFrame.Load())
		if open && !c.streams && silent > c.mount.config().IdleTimeout {
			c.shutdownWrite = true // an idle client probably does not respond to the close frame
			c.core.BeginClose(phx.EndedIdle, "")
		}
		c.core.Mu.Unlock()

		if late {
			l.finish(c)
		} else if open && c.streams && silent >= c.mount.heartbeat() {
			c.beat()
		}
	}
	clear(l.spare)

	l.scanned += scanChunk
	if !more {
		l.scanned = 0
	}
	return !more
}
