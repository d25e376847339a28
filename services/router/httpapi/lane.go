package httpapi

import (
	"bytes"
	"cmp"
	"context"
	"net"
	"net/http"
	"net/url"
	"strconv"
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
	// watchTime is the time after which the client of a waiting publish is watched, at the earliest.
	watchTime = time.Second
	// firstBytes begin a request. As in net/http, line ends among them still belong to the request before.
	firstBytes = 4
)

// lane serves the [usual] requests of one connection, with the same handler as net/http.
type lane struct {
	// Static after construction.
	conn    net.Conn
	handler http.Handler
	cancel  context.CancelFunc // ends the context of the requests

	// Owned by the goroutine of the connection.
	buffer   []byte
	unread   []byte // part of buffer
	head     head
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
	request := &http.Request{URL: new(url.URL), ProtoMajor: 1, ProtoMinor: 1, Header: http.Header{}, RemoteAddr: first.RemoteAddr, TLS: first.TLS}
	l := &lane{conn: conn, handler: handler, cancel: cancel, head: head{request: request.WithContext(ctx)}, response: response{header: http.Header{}}}
	l.buffer = make([]byte, laneBytes)
	l.unread = append(l.buffer[:0], unread...)
	return l
}

// serve returns when the connection has ended, or when its next request is unusual.
func (l *lane) serve() {
	for l.await() {
		if l.unusual = !l.receive(); l.unusual || !l.handle() {
			return
		}
	}
}

// await reports whether a request has begun.
func (l *lane) await() bool {
	_ = l.conn.SetReadDeadline(time.Now().Add(idleTime)) // if the connection is closed, the read fails too
	if !l.enter(idle) {
		return false
	}
	if l.watched != nil {
		l.unread, l.watched = append(l.unread, <-l.watched...), nil
	}
	if l.fill(firstBytes) != nil {
		return false
	}
	l.unread = l.unread[firstBytes-len(bytes.TrimLeft(l.unread[:firstBytes], "\r\n")):]
	return l.enter(receiving)
}

// enter reports whether the server still accepts requests.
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

// receive takes the next request from the unread bytes, if it is usual and arrives quickly.
func (l *lane) receive() bool {
	start := l.head.parse(l.unread)
	end := start + int(l.head.request.ContentLength)
	if start == 0 || end > laneBytes {
		return false
	}
	if len(l.unread) < end { // many libraries write the head and the body separately
		_ = l.conn.SetReadDeadline(time.Now().Add(laneTime))
		err := l.fill(end)
		_ = l.conn.SetReadDeadline(time.Time{})
		if err != nil && !l.enter(receiving) { // net/http would not begin the request any more
			err = l.fill(end)
		}
		if err != nil {
			return false
		}
	}
	l.body = *bytes.NewBuffer(l.unread[start:end:end])
	l.head.request.Body, l.unread = wholeBody{&l.body}, l.unread[end:]
	return true
}

// handle responds to the request that was received, and reports whether the connection is still usable.
func (l *lane) handle() bool {
	l.mu.Lock()
	l.phase = handling
	l.requests++
	if l.alarm == nil {
		l.setAlarm()
	}
	l.mu.Unlock()
	l.handler.ServeHTTP(&l.response, l.head.request)
	last := !l.enter(responding)
	return l.response.send(l.conn, last) == nil
}

// setAlarm needs the lock. One timer covers many requests, because a timer for each would wake threads.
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
	if err != nil {
		l.cancel()
	}
	watched <- first[:n]
}

// watch returns nil unless the request is still being handled.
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
	case len(l.unread) >= firstBytes: // the lane must go on with the next request, without waiting for a read
		return nil
	}
	_ = l.conn.SetReadDeadline(time.Time{})
	l.watched = make(chan []byte, 1)
	return l.watched
}

// stop ends the lane after its current request.
func (l *lane) stop() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.stopping = true
	if l.phase == idle {
		_ = l.conn.SetReadDeadline(time.Unix(1, 0)) // ends the read
	}
}

// abort ends the lane at once.
func (l *lane) abort() {
	l.cancel()
	_ = l.conn.Close() // nobody could act on the error
}

// response collects what the handler writes. The handler sets Content-Length and Content-Type.
type response struct {
	header     http.Header
	status     int
	body, text bytes.Buffer
	date       string // header of the last response
	second     int64  // of date
}

// Header implements [http.ResponseWriter].
func (r *response) Header() http.Header { return r.header }

// WriteHeader implements [http.ResponseWriter].
func (r *response) WriteHeader(status int) { r.status = status }

// Write implements [http.ResponseWriter].
func (r *response) Write(p []byte) (int, error) { return r.body.Write(p) }

// send writes the response with one system call, and empties it for the next request.
func (r *response) send(conn net.Conn, last bool) error {
	status := cmp.Or(r.status, http.StatusOK)
	code := strconv.Itoa(status)
	r.text.WriteString("HTTP/1.1 " + code + " " + cmp.Or(http.StatusText(status), "status code "+code) + "\r\n")
	_ = r.header.Write(&r.text) // a buffer has no errors
	if now := time.Now(); now.Unix() != r.second {
		r.date, r.second = "Date: "+now.UTC().Format(http.TimeFormat), now.Unix()
	}
	r.text.WriteString(r.date)
	if last {
		r.text.WriteString("\r\nConnection: close")
	}
	r.text.WriteString("\r\n\r\n")
	r.text.Write(r.body.Bytes())
	_, err := conn.Write(r.text.Bytes())
	clear(r.header)
	r.status = 0
	r.body.Reset()
	r.text.Reset()
	if r.text.Cap() > laneBytes { // the errors of a batch can be much larger than its request
		*r = response{header: r.header}
	}
	return err
}
