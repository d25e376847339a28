package socket

import (
	"crypto/tls"
	"io"
	"net/http"
	"time"

	"github.com/gofiber/fiber/v3"
	"github.com/valyala/fasthttp/fasthttpadaptor"
)

// fallback returns the handler for all requests outside the WebSocket paths.
func (s *Server) fallback() fiber.Handler {
	if s.opts.Fallback == nil {
		return func(c fiber.Ctx) error { return c.SendStatus(http.StatusNotFound) }
	}

	serve := fasthttpadaptor.NewFastHTTPHandler(withExchange(s.opts.Fallback))
	return func(c fiber.Ctx) error {
		g := acceptedConnOf(c)
		if g.handshake.Load() {
			s.served(g)   // the request may be a long-poll, which is not a handshake in progress
			g.keepAlive() // unlike a WebSocket, this connection has no heartbeats that keep it open in firewalls
			tune(g.raw, s.settings().sendBuffer)
			// This deadline is for the body, whose read reports a closed connection.
			_ = g.SetReadDeadline(time.Now().Add(s.opts.Limits.Handshake))
		}

		x := &exchange{tls: g.tlsState()}
		for name, value := range c.Request().Header.AllInOrder() {
			if string(name) == fiber.HeaderCookie {
				x.cookies = append(x.cookies, string(value))
			}
		}
		if stream := c.RequestCtx().RequestBodyStream(); stream != nil {
			x.length = int64(c.Request().Header.ContentLength())
			x.body = &body{stream: stream, left: x.length}
			c.Request().ResetBody() // otherwise the adaptor reads the whole body into memory
		}

		c.RequestCtx().SetUserValue(exchangeKey{}, x)
		serve(c.RequestCtx())
		if x.body != nil && x.body.abandoned() {
			c.RequestCtx().SetConnectionClose()
			g.lingers = true
		}
		return nil
	}
}

// exchange contains the parts of a request that the adaptor does not pass to the
// handler.
type exchange struct {
	body    *body // nil without a body
	length  int64 // from Content-Length; -1 without it
	tls     *tls.ConnectionState
	cookies []string // as sent; the adaptor drops values with quotes
}

type exchangeKey struct{}

// withExchange adds the exchange to the requests of h.
func withExchange(h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if x, ok := r.Context().Value(exchangeKey{}).(*exchange); ok {
			r.TLS, r.Header[fiber.HeaderCookie] = x.tls, x.cookies
			if x.body != nil {
				r.Body, r.ContentLength = io.NopCloser(x.body), x.length
			}
		}
		h.ServeHTTP(w, r)
	})
}

// body streams from the connection. Like net/http, it returns an error if the connection
// ends before the announced length; fasthttp does that only for chunks.
type body struct {
	stream io.Reader
	left   int64 // bytes that are announced, but not read; negative for chunks, until the last one
}

// Read implements [io.Reader].
func (b *body) Read(p []byte) (int, error) {
	n, err := b.stream.Read(p)
	if b.left > 0 {
		b.left -= int64(n)
	}
	if err == io.EOF { // an error that wraps it is no regular end
		if b.left > 0 {
			return n, io.ErrUnexpectedEOF
		}
		b.left = 0
	}
	return n, err
}

// maxSkipped is the largest rest of a body that the server skips to keep the connection, in
// bytes.
const maxSkipped = 64 << 10

// abandoned reports whether the client may still send much that the handler did not read.
func (b *body) abandoned() bool { return b.left < 0 || b.left > maxSkipped }
