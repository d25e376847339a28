package socket

import (
	"crypto/tls"
	"io"
	"net/http"
	"time"

	"github.com/gofiber/fiber/v2"
	"github.com/gofiber/fiber/v2/middleware/adaptor"
)

// fallback returns the handler for all requests outside the WebSocket paths.
func (s *Server) fallback() fiber.Handler {
	if s.opts.Fallback == nil {
		return func(c *fiber.Ctx) error { return c.SendStatus(http.StatusNotFound) }
	}
	serve := adaptor.HTTPHandler(withExchange(s.opts.Fallback))
	return func(c *fiber.Ctx) error {
		g := acceptedConnOf(c)
		if g.handshake.Load() {
			s.served(g)   // the request may be a long-poll, which is not a handshake in progress
			g.keepAlive() // unlike a WebSocket, this connection has no heartbeats that keep it open in firewalls
			tune(g.raw, int(s.opts.Limits.SendBuffer))
			_ = g.SetReadDeadline(time.Now().Add(s.opts.Limits.Handshake)) // for the body, whose read reports a closed connection
		}
		x := &exchange{tls: g.tlsState()}
		for name, value := range c.Request().Header.AllInOrder() {
			if string(name) == fiber.HeaderCookie {
				x.cookies = append(x.cookies, string(value))
			}
		}
		if body := c.Context().RequestBodyStream(); body != nil {
			x.body, x.length = body, int64(c.Request().Header.ContentLength())
			c.Request().ResetBody() // otherwise the adaptor reads the whole body into memory
		}
		c.Context().SetUserValue(exchangeKey{}, x)
		return serve(c)
	}
}

// exchange contains the parts of a request that the adaptor does not pass to the
// handler.
type exchange struct {
	body    io.Reader // streams from the connection; nil without a body
	length  int64     // from Content-Length; -1 without it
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
