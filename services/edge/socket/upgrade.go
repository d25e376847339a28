package socket

import (
	"fmt"
	"net"
	"net/http"
	"runtime/debug"
	"sync"
	"time"

	"github.com/gofiber/contrib/websocket"
	"github.com/gofiber/fiber/v2"
	"github.com/valyala/fasthttp"
)

// packageBuffer is the size of the buffers of package websocket. It is small, because
// the engines do not use the package to read and write.
const packageBuffer = 128

// writeTimeout is the timeout for responses to plain HTTP requests.
const writeTimeout = 60 * time.Second

// routes builds the HTTP server: WebSockets at the mounts, and the fallback handler for
// all other paths.
func (s *Server) routes() *fasthttp.Server {
	app := fiber.New(fiber.Config{
		DisableStartupMessage: true,
		ReduceMemoryUsage:     true,
		CaseSensitive:         true,
		ReadBufferSize:        s.opts.Limits.HeadBytes,
		ReadTimeout:           s.opts.Limits.Handshake,
		IdleTimeout:           s.opts.Limits.KeepAlive,
		WriteTimeout:          writeTimeout,
		DisableDefaultDate:    true, // it starts a goroutine that never ends
		ErrorHandler:          s.respondWithError,

		// Otherwise the server allocates the announced Content-Length before the client
		// has sent the body.
		StreamRequestBody:            true,
		DisablePreParseMultipartForm: true,
	})
	upgrade := s.upgrader()
	app.Use(s.handleRequest)
	for _, m := range s.mounts {
		app.All(m.Path+suffix, s.screen(m), upgrade)
	}
	app.Use(s.fallback())
	app.Handler() // builds the routes
	server := app.Server()
	// The server gets its buffers back when adopt returns. Otherwise each handshake
	// would allocate new ones, because a streamed body keeps its reader.
	server.KeepHijackedConns = false
	server.ConnState = s.idle
	return server
}

// handleRequest handles one request. If the handler panics, the client gets status 500.
func (s *Server) handleRequest(c *fiber.Ctx) (err error) {
	g := acceptedConnOf(c)
	if g == nil {
		return fiber.ErrInternalServerError
	}
	g.busy.Store(true)
	defer func() {
		if p := recover(); p != nil {
			s.opts.Log.Error("request panicked", "panic", fmt.Sprint(p), "stack", string(debug.Stack()))
			err = fiber.ErrInternalServerError
		}
		if s.leaving() || g.surplus {
			c.Context().SetConnectionClose()
		}
	}()
	return c.Next()
}

// idle is called when a connection changes its state. It closes connections without a
// request while the server drains.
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

func (s *Server) upgrader() fiber.Handler {
	return websocket.New(s.adopt, websocket.Config{
		Origins:           []string{"*"}, // already checked by [Server.screen]
		EnableCompression: true,          // only if [Server.screen] keeps the offer
		ReadBufferSize:    packageBuffer,
		WriteBufferSize:   packageBuffer,
		WriteBufferPool:   &sync.Pool{},
		RecoverHandler: func(*websocket.Conn) {
			if p := recover(); p != nil {
				s.opts.Log.Error("upgrade panicked", "panic", fmt.Sprint(p), "stack", string(debug.Stack()))
			}
		},
	})
}

// adopt passes an upgraded connection to an engine, with the data that the HTTP server
// has already read. It runs after the response was sent. After adopt returns, the HTTP
// server reuses its buffers for other requests.
func (s *Server) adopt(c *websocket.Conn) {
	inner, ok := c.NetConn().(interface {
		net.Conn
		UnsafeConn() net.Conn
	})
	if !ok {
		return
	}
	g, ok := inner.UnsafeConn().(*acceptedConn)
	if !ok {
		return
	}
	defer g.finish()
	g.unread = drainEarly(inner)
	if n := s.nativeFor(g); n != nil {
		if err := n.adopt(g); err != nil {
			s.opts.Log.Warn("starting a socket failed", "error", err)
			_ = g.Conn.Close()
		}
		return
	}
	s.portable.adopt(g)
}

// drainEarly returns the data that the client sent right after its handshake and that
// the HTTP server has already read.
func drainEarly(conn net.Conn) []byte {
	if conn.SetReadDeadline(time.Unix(1, 0)) != nil {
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

// nativeFor returns the epoll engine if it supports the connection, and otherwise nil.
func (s *Server) nativeFor(g *acceptedConn) *native {
	if _, tcp := g.raw.(*net.TCPConn); !tcp || s.opts.Engine != Auto {
		return nil
	}
	e, err := s.native()
	if err != nil {
		return nil
	}
	n, _ := e.(*native)
	return n
}

// respondWithError sends only the status, because error texts may contain data from the
// client.
func (s *Server) respondWithError(c *fiber.Ctx, err error) error {
	status := http.StatusInternalServerError
	if e, ok := err.(*fiber.Error); ok { //nolint:errorlint // fiber returns it unwrapped
		status = e.Code
	}
	if status == http.StatusRequestHeaderFieldsTooLarge {
		s.countRefusal(c, refusedHeader)
	}
	return c.SendStatus(status)
}
