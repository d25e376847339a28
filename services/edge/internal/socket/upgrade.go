package socket

import (
	"errors"
	"fmt"
	"net"
	"net/http"
	"runtime/debug"
	"strings"
	"time"

	"github.com/gofiber/contrib/v3/websocket"
	"github.com/gofiber/fiber/v3"
	"github.com/valyala/fasthttp"
)

// writeTimeout is the timeout for responses to plain HTTP requests.
const writeTimeout = 60 * time.Second

// httpServer builds the HTTP server. It does not use the server of the Fiber app, because package websocket sets
// KeepHijackedConns there. Such a server loses its buffers with each upgrade, and allocates new ones.
func (s *Server) httpServer() *fasthttp.Server {
	app := s.routes()
	server := &fasthttp.Server{
		Handler:      app.Handler(),
		ErrorHandler: app.Server().ErrorHandler,
		Logger:       app.Server().Logger, // it discards the messages, which quote requests
		ConnState:    s.idle,

		ReduceMemoryUsage:     true,
		ReadBufferSize:        s.opts.Limits.HeadBytes,
		ReadTimeout:           s.opts.Limits.Handshake,
		IdleTimeout:           s.opts.Limits.KeepAlive,
		WriteTimeout:          writeTimeout,
		NoDefaultServerHeader: true,
		NoDefaultDate:         true, // it starts a goroutine that never ends

		// Otherwise the server allocates the announced Content-Length before the client
		// has sent the body.
		StreamRequestBody:            true,
		DisablePreParseMultipartForm: true,
	}

	*app.Server() = fasthttp.Server{} // package websocket keeps it forever, so it must not refer to s
	return server
}

// routes serves WebSockets and streams at the mounts, and passes all other paths to the fallback handler. It has no
// middleware, because Fiber would also run that for requests that it cannot parse.
func (s *Server) routes() *fiber.App {
	app := fiber.New(fiber.Config{CaseSensitive: true, DisableFlashMessages: true, ErrorHandler: s.respondWithError})

	fallback := s.fallback()
	stray := func(c fiber.Ctx) error {
		defer s.recordStray(c)
		return fallback(c)
	}

	exact, upgrade := requireSpelling(stray), s.upgrader()
	for _, m := range s.mounts {
		app.All(m.Path+suffix, s.handleRequest, exact, s.screen(m), upgrade)
		app.All(m.Path+streamSuffix, s.handleRequest, exact, s.serveStream(m))
	}
	app.All("/*", s.handleRequest, stray)
	return app
}

// requireSpelling passes a request to otherwise if it matches its route only after Fiber has normalized the path. A
// proxy that denies /admin may let /%61dmin and /x/../admin through.
func requireSpelling(otherwise fiber.Handler) fiber.Handler {
	return func(c fiber.Ctx) error {
		if string(c.Request().URI().PathOriginal()) == c.Path() {
			return c.Next()
		}

		route := c.Route().Path
		if withoutParams(strings.TrimRight(sentPath(c), "/"), route) != route {
			return otherwise(c)
		}
		return c.Next()
	}
}

// sentPath returns the path of a request as the client has written it.
func sentPath(c fiber.Ctx) string { return string(c.Request().URI().PathOriginal()) }

// handleRequest handles one request. If the handler panics, the client gets status 500.
func (s *Server) handleRequest(c fiber.Ctx) (err error) {
	g := acceptedConnOf(c)
	if g == nil {
		return fiber.ErrInternalServerError
	}
	g.busy.Store(true)
	g.requested = true

	defer func() {
		if p := recover(); p != nil {
			s.opts.Log.Error("request panicked", "panic", fmt.Sprint(p), "stack", string(debug.Stack()))
			err = fiber.ErrInternalServerError
		}
		if s.leaving() || g.surplus {
			c.RequestCtx().SetConnectionClose()
		}
	}()
	return c.Next()
}

// idle is called when a connection changes its state. It handles only the end of a request, and closes the
// connection then if the server drains.
func (s *Server) idle(conn net.Conn, state fasthttp.ConnState) {
	g, ok := conn.(*acceptedConn)
	if !ok || state != fasthttp.StateIdle {
		return
	}

	g.busy.Store(false)
	s.served(g)
	if s.leaving() {
		_ = g.Close() // it may be closed already
	}
}

// upgrader returns the handler that responds to a checked upgrade. It replaces the function with which
// package websocket would take the connection over, because the engines do not read and write with it.
func (s *Server) upgrader() fiber.Handler {
	respond := websocket.New(func(*websocket.Conn) {}, websocket.Config{
		Origins: []string{"*"}, // already checked by [Server.screen], which also negotiates compression

		// The package allocates both buffers for each handshake, and uses them only for its response.
		ReadBufferSize:  1,
		WriteBufferSize: 128,
	})
	return func(c fiber.Ctx) error {
		if err := respond(c); err != nil {
			return err
		}

		g := acceptedConnOf(c)
		if g.upgrade.accept != "" {
			c.Set(fiber.HeaderSecWebSocketAccept, g.upgrade.accept)
		}
		if g.upgrade.deflate != "" { // package websocket refuses to respond if this is set earlier
			c.Set(fiber.HeaderSecWebSocketExtensions, g.upgrade.deflate)
		}
		c.RequestCtx().Hijack(func(conn net.Conn) { // in a new goroutine, after the response was sent
			if g.upgrade.farewell.Len() > 0 {
				s.dismiss(g)
				return
			}
			g.unread = drainEarly(conn)
			g.upgraded = true
			g.finish()
		})
		return nil
	}
}

// dismiss closes the socket of a refused client, which gets neither an engine nor a session.
func (s *Server) dismiss(g *acceptedConn) {
	g.lingers = true // the client sends its joins as soon as the socket opens
	s.delay(g.upgrade.delay)
	if err := g.SetWriteDeadline(time.Now().Add(s.opts.Limits.CloseWait)); err == nil {
		_, _ = g.Write(g.upgrade.farewell.Wire()) // the client may have disconnected
	}
}

// adopt passes an upgraded connection to an engine.
func (s *Server) adopt(g *acceptedConn) {
	if _, ok := g.raw.(loopConn); !ok {
		s.portable.adopt(g)
	} else if err := s.epollEngine().adopt(g); err != nil {
		s.opts.Log.Warn("starting a socket failed", "error", err)
	}
}

// drainEarly returns the data that the client sent right after its handshake and that
// the HTTP server has already read.
func drainEarly(conn net.Conn) []byte {
	if err := conn.SetReadDeadline(time.Unix(1, 0)); err != nil {
		return nil
	}

	var early []byte
	var buf [64]byte // most clients wait for the response
	for {
		n, err := conn.Read(buf[:])
		early = append(early, buf[:n]...)
		if err != nil { // the deadline has passed, so only buffered bytes are returned before the error
			return early
		}
	}
}

// respondWithError sends only the status, because error texts may contain data from the
// client.
func (s *Server) respondWithError(c fiber.Ctx, err error) error {
	status := http.StatusInternalServerError
	if e, ok := errors.AsType[*fiber.Error](err); ok {
		status = e.Code
	}
	if status == http.StatusRequestHeaderFieldsTooLarge {
		g := acceptedConnOf(c)
		s.record(refusedHeader, g.RemoteAddr(), fmt.Sprintf("more than %d bytes", s.opts.Limits.HeadBytes))
		g.requested, g.lingers = true, true
	}
	return c.SendStatus(status)
}
