package pool

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math"
	"net"
	"net/http"
	"os"
	"strconv"
	"time"

	"github.com/valyala/fasthttp"

	"github.com/skein-mesh/skein/internal/rawio"
)

// smallRequest is the smallest send buffer of Linux. Writing so many bytes does not wait for the server.
const smallRequest = 4 << 10

var errClosedIdle = errors.New("the server has closed the connection")

// fastClient is a connection without TLS, whose messages fasthttp writes and parses on the goroutine of the call.
//
// It bypasses fasthttp's own pool, which can neither cancel a call nor check an idle connection. That pool also loses a
// response that precedes the end of its request, and leaves a goroutine behind.
type fastClient struct {
	socket net.Conn
	host   string
	bodies *bodyReader
	abort  func() // close, allocated once

	head    fasthttp.RequestHeader
	out     []byte
	resp    fasthttp.Response
	limited io.LimitedReader // reads socket
	in      *bufio.Reader    // reads limited; empty between calls
	probe   [1]byte
}

func newFastClient(socket net.Conn, host string, bodies *bodyReader) *fastClient {
	c := &fastClient{socket: socket, host: host, bodies: bodies, limited: io.LimitedReader{R: socket}}
	c.abort = c.close
	c.in = bufio.NewReader(&c.limited)
	c.resp.StreamBody = true
	return c
}

func (c *fastClient) close() { _ = c.socket.Close() } // nobody waits for its data any more

func (c *fastClient) check() error {
	_, err := rawio.ReadNow(c.socket, c.probe[:])
	switch {
	case errors.Is(err, os.ErrDeadlineExceeded):
		return nil
	case err == nil, errors.Is(err, io.EOF): // some servers send status 408 first
		return errClosedIdle
	}
	return err
}

func (c *fastClient) post(ctx context.Context, req Request, last bool) result {
	stop := context.AfterFunc(ctx, c.abort)
	c.format(req, last)

	var r result
	var writeErr error
	if len(c.out)+len(req.Body) <= smallRequest {
		c.out = append(c.out, req.Body...)
		_, writeErr = c.socket.Write(c.out)
		r = c.receive(ctx) // even after an error, because a response may explain it
	} else {
		r, writeErr = c.postLarge(ctx, req.Body)
	}

	aborted := !stop()
	switch {
	case r.err != nil && aborted:
		r.err = context.Cause(ctx)
	case errors.Is(r.err, io.EOF): // the kernel reports a reset only once
		r.err = cmp.Or(writeErr, r.err)
	}
	r.reusable = r.reusable && writeErr == nil && !aborted && !last
	return r
}

// format writes all that precedes the body to out.
func (c *fastClient) format(req Request, last bool) {
	h := &c.head
	h.Reset()
	h.DisableSpecialHeader() // fasthttp would rewrite cookies
	h.DisableNormalizing()

	h.SetMethod(http.MethodPost)
	h.SetRequestURI(req.URL.RequestURI())
	h.Add("Host", cmp.Or(req.Host, c.host))
	h.Add("Connection", connectionHeader(last))
	h.Add("Content-Length", strconv.Itoa(len(req.Body)))
	h.Add("Accept-Encoding", "gzip")
	for _, field := range req.Header {
		h.Add(field.Name, field.Value)
	}
	c.out = h.AppendBytes(c.out[:0])
}

// postLarge reads while it writes, because a server may respond with status 413 without reading the body.
func (c *fastClient) postLarge(ctx context.Context, body []byte) (_ result, writeErr error) {
	written := make(chan error, 1)
	go func() {
		_, err := (&net.Buffers{c.out, body}).WriteTo(c.socket)
		written <- err
	}()
	r := c.receive(ctx)

	if err := c.socket.SetWriteDeadline(time.Now()); err != nil {
		c.close() // this ends the write too
	}
	writeErr = <-written
	return r, cmp.Or(writeErr, c.socket.SetWriteDeadline(time.Time{}))
}

// receive reads the first response that is not informational.
func (c *fastClient) receive(ctx context.Context) result {
	defer c.resp.ResetBody()

	c.limited.N = maxHead
	in, err := c.readHead()
	for err == nil && in.response.Status/100 == 1 && in.response.Status != http.StatusSwitchingProtocols {
		in, err = c.readHead()
	}
	switch {
	case err != nil && c.limited.N <= 0:
		return result{err: fmt.Errorf("server response headers exceeded %d bytes", maxHead)}
	case err != nil:
		return result{err: err}
	}

	c.limited.N = math.MaxInt64
	r := c.bodies.finish(ctx, in)
	if r.reusable && c.in.Buffered() > 0 {
		r.reusable = false
		log := slog.Default() // where net/http reports the same
		log.InfoContext(ctx, "handler sent bytes after its response, check its Content-Length", "host", c.host)
	}
	return r
}

// readHead parses a head with fasthttp if it has arrived in one piece, as nearly all do. net/http takes the others, and
// those that fasthttp rejects. fasthttp would need a buffer of maxHead bytes for each connection, and would wait
// forever for lines that end in LF alone.
func (c *fastClient) readHead() (incoming, error) {
	if _, err := c.in.Peek(1); err != nil {
		return incoming{}, err
	}

	arrived, _ := c.in.Peek(c.in.Buffered()) // it reads nothing
	if bytes.Contains(arrived, []byte("\r\n\r\n")) {
		if err := c.resp.Header.Read(c.in); err == nil { // an error consumes nothing
			return c.parsed()
		}
	}

	resp, err := http.ReadResponse(c.in, nil) //nolint:bodyclose // closing would read the rest, which may be endless
	if err != nil {
		return incoming{}, err
	}
	return fromStandard(resp), nil
}

// parsed describes the head that fasthttp has read.
func (c *fastClient) parsed() (incoming, error) {
	const untilClose = -2 // fasthttp's length of a body that has neither a length nor chunks

	h := &c.resp.Header
	in := incoming{response: Response{Status: h.StatusCode(), Version: "1.1"}, body: http.NoBody}
	in.closes = h.ConnectionClose()
	if !h.IsHTTP11() {
		in.response.Version = "1.0"
	}
	for _, value := range h.PeekAll("Keep-Alive") {
		in.stated = statedTime(in.stated, string(value))
	}
	if !in.response.Success() {
		in.response.Header = http.Header{}
		for name, value := range h.All() {
			in.response.Header.Add(string(name), string(value))
		}
	}

	status := in.response.Status
	if status/100 == 1 || status == http.StatusNoContent || status == http.StatusNotModified {
		return in, nil
	}

	in.length, in.encoding = int64(h.ContentLength()), string(h.ContentEncoding())
	in.response.Unframed = in.length == untilClose
	in.closes = in.closes || in.response.Unframed
	err := c.resp.ReadBody(c.in, 0)
	in.body = c.resp.BodyStream()
	return in, err
}
