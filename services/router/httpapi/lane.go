package httpapi

import (
	"bytes"
	"context"
	"errors"
	"net"
	"net/http"
	"os"
	"sync"
	"time"
)

const (
	// laneBytes is the size of the largest request in a lane. It is below the limits of headers and
	// of bodies, so a lane enforces neither.
	laneBytes = 16 << 10
	laneBody  = laneBytes - 4<<10 // the rest is for the head
	// laneTime is the time for a body to follow its head. Then net/http takes over.
	laneTime = 100 * time.Millisecond
	// watchTime is the minimum time for which a call runs before the lane watches for a hang-up of its client.
	watchTime = time.Second
	// firstBytes is the number of bytes that show that a request has begun. As in net/http, line ends at their start
	// are skipped, because they belong to the request before.
	firstBytes = 4
)

// lane is a fast path: a minimal HTTP/1.1 server for the [usual] requests of one connection, with the same handler as
// net/http. See [lanes] for how a connection enters and leaves it.
//
// Each request takes it through the phases in their order. A stop interrupts it only while it is idle. Its
// goroutine is the only reader, except during a slow request: check then reads to notice a hang-up, until unwatch
// ends that.
type lane struct {
	// Static after construction.
	conn    net.Conn
	handler http.Handler
	first   *http.Request      // has the context, the address and the TLS state of all requests
	cancel  context.CancelFunc // ends that context

	// Owned by the goroutine of the connection.
	buffer   []byte
	unread   []byte // part of buffer
	heads    *heads
	body     bytes.Buffer
	response response
	unusual  bool // the next request is for net/http

	mu       sync.Mutex // guards the fields below
	phase    phase
	stopping bool
	alarm    *time.Timer // calls check; nil while it does not run
	requests int         // that have reached the handler
	watched  chan []byte // receives what check has read; nil if it does not read
}

type phase int

const (
	idle phase = iota
	receiving
	handling
	responding
)

// newLane returns the lane of a connection on which first was served.
func newLane(conn net.Conn, unread []byte, first *http.Request, handler http.Handler) *lane {
	ctx, cancel := context.WithCancel(first.Context())
	l := &lane{conn: conn, handler: handler, cancel: cancel, first: first.WithContext(ctx), heads: newHeads(), response: response{header: http.Header{}}}
	l.buffer = make([]byte, laneBytes)
	l.unread = l.buffer[:0]
	l.unread = append(l.unread, unread...)
	return l
}

// serve returns when the connection has ended, or when its next request is unusual.
func (l *lane) serve() {
	for l.await() {
		r := l.receive()
		l.unusual = r == nil
		if l.unusual {
			return
		}

		usable := l.handle(r)
		if !usable {
			return
		}
	}
}

// await waits for the first bytes of the next request, and reports whether the lane should serve it.
func (l *lane) await() bool {
	_ = l.conn.SetReadDeadline(time.Now().Add(idleTime)) // if the connection is closed, the read fails too
	accepting := l.enter(idle)
	if !accepting {
		return false
	}
	if err := l.fill(firstBytes); err != nil {
		return false
	}

	lineEnds := firstBytes - len(bytes.TrimLeft(l.unread[:firstBytes], "\r\n"))
	l.unread = l.unread[lineEnds:]
	return l.enter(receiving)
}

// enter sets the phase, and reports whether the server still accepts requests.
func (l *lane) enter(p phase) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.phase = p
	return !l.stopping
}

// fill reads until size bytes are unread.
func (l *lane) fill(size int) error {
	if len(l.unread) >= size {
		return nil
	}

	l.unread = append(l.buffer[:0], l.unread...)
	for n := len(l.unread); n < size; n = len(l.unread) {
		more, err := l.conn.Read(l.buffer[n:])
		l.unread = l.buffer[:n+more]
		if err != nil && n+more < size {
			return err
		}
	}
	return nil
}

// receive takes the next request from the unread bytes. It returns nil unless that is usual and arrives quickly.
func (l *lane) receive() *http.Request {
	r, start := l.heads.parse(l.unread)
	if r == nil {
		return nil
	}
	end := start + int(r.ContentLength)
	if end > laneBytes {
		return nil
	}

	if len(l.unread) < end { // many libraries write the head and the body separately
		_ = l.conn.SetReadDeadline(time.Now().Add(laneTime))
		err := l.fill(end)
		_ = l.conn.SetReadDeadline(time.Time{})
		if err != nil {
			accepting := l.enter(receiving)
			if !accepting { // net/http would not begin the request any more
				err = l.fill(end)
			}
		}
		if err != nil {
			return nil
		}
	}

	l.body = *bytes.NewBuffer(l.unread[start:end:end])
	l.unread = l.unread[end:]
	r.Body = wholeBody{&l.body}
	r.RemoteAddr = l.first.RemoteAddr
	r.TLS = l.first.TLS
	return r.WithContext(l.first.Context())
}

// handle responds to a request, and reports whether the connection is still usable.
func (l *lane) handle(r *http.Request) bool {
	l.mu.Lock()
	l.phase = handling
	l.requests++
	if l.alarm == nil {
		l.setAlarm()
	}
	l.mu.Unlock()

	l.handler.ServeHTTP(&l.response, r)

	last := !l.enter(responding)
	l.unwatch()
	err := l.response.send(l.conn, last)
	return err == nil
}

// setAlarm schedules check for the current request. The caller holds mu. A timer for each request would wake threads,
// so the timer is never stopped. If it finds a later request being handled, watch sets it again.
func (l *lane) setAlarm() {
	request := l.requests
	l.alarm = time.AfterFunc(watchTime, func() { l.check(request) })
}

// check ends the context of a request that is still being handled, when its client hangs up.
func (l *lane) check(request int) {
	watched := l.watch(request)
	if watched == nil {
		return
	}

	first := make([]byte, 1) // of the next request
	n, err := l.conn.Read(first)
	if err != nil && !errors.Is(err, os.ErrDeadlineExceeded) {
		l.cancel()
	}
	watched <- first[:n]
}

// watch returns the channel for what check reads, or nil if the request with this number is no longer being handled.
func (l *lane) watch(request int) chan<- []byte {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.alarm = nil
	switch {
	case l.phase != handling:
		return nil
	case l.requests != request:
		l.setAlarm()
		return nil
	}

	_ = l.conn.SetReadDeadline(time.Time{})
	l.watched = make(chan []byte, 1)
	return l.watched
}

// unwatch ends the read of check, and keeps what it has received.
func (l *lane) unwatch() {
	if l.watched == nil {
		return
	}

	if len(l.watched) == 0 {
		l.interrupt()
	}
	l.unread = append(l.unread, <-l.watched...)
	l.watched = nil
}

// stop ends the lane after its current request.
func (l *lane) stop() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.stopping = true
	if l.phase == idle {
		l.interrupt()
	}
}

// interrupt ends a read. If that fails, the connection is closed, which has the same effect.
func (l *lane) interrupt() { _ = l.conn.SetReadDeadline(time.Unix(1, 0)) }

// abort ends the lane at once.
func (l *lane) abort() {
	l.cancel()
	_ = l.conn.Close() // nobody could act on the error
}
