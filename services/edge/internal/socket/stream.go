package socket

import (
	"net"
	"net/http"
	"time"

	"github.com/gofiber/fiber/v3"

	"github.com/skein-mesh/skein/pkg/phx"
	"github.com/skein-mesh/skein/pkg/wsframe"
	"github.com/skein-mesh/skein/services/edge/internal/backoff"
	"github.com/skein-mesh/skein/services/edge/internal/sse"
	"github.com/skein-mesh/skein/services/edge/internal/transport"
)

// streamSuffix follows the path of a mount in requests for server-sent events.
const streamSuffix = "/sse"

// heartbeat returns the time between two comments in a stream. Proxies end responses that are
// silent for 30 s or more.
func (m *mount) heartbeat() time.Duration { return min(15*time.Second, m.config().IdleTimeout/3) }

// Streams returns the results of the requests for server-sent events.
func (s *Server) Streams() *sse.Counts { return &s.count.streamRequests }

// serveStream returns the handler of requests for server-sent events. The HTTP server writes no
// response: an engine takes the connection over, and its first frame has the status.
func (s *Server) serveStream(m *mount) fiber.Handler {
	return func(c fiber.Ctx) error {
		head := &c.Request().Header
		g, request := acceptedConnOf(c), sse.NewRequest(headers(head), head.IsHTTP11(), s.Streams())
		no := s.checkStream(c, m, request)

		c.RequestCtx().HijackSetNoResponse(true)
		if no == nil {
			c.RequestCtx().Hijack(func(net.Conn) {
				g.upgraded = true
				g.finish()
			})
			return nil
		}

		if no.Status != http.StatusNoContent {
			s.recordRequest(no.why, c, no.detail)
			s.delay(no.After)
		}
		g.lingers = head.ContentLength() > 0
		c.RequestCtx().Hijack(func(conn net.Conn) {
			if err := conn.SetWriteDeadline(time.Now().Add(s.opts.Limits.CloseWait)); err == nil {
				_, _ = conn.Write(request.Refuse(no.Refusal)) // the client may have disconnected
			}
		})
		return nil
	}
}

// checkStream is [Server.checkUpgrade] for a stream.
func (s *Server) checkStream(c fiber.Ctx, m *mount, request *sse.Request) *refusal {
	invalid := func(no backoff.Refusal) *refusal { return &refusal{no, refusedStream, no.Body} }
	if !m.config().SSE {
		return invalid(backoff.Refusal{
			Status: http.StatusNotFound, Body: "server-sent events are off; set the option sse",
		})
	}

	r, err := s.request(c)
	if err != nil {
		return invalid(backoff.Refusal{Status: http.StatusBadRequest, Body: err.Error()})
	}
	if no := request.Parse(c.Method(), r); no.Status != 0 {
		return invalid(no)
	}
	r.Transport, r.Version = transport.SSE, phx.Stream

	if no := s.checkCapacity(c); no != nil {
		return no
	}
	return s.admit(c, &upgrade{request: r, mount: m, stream: request})
}

// initStream puts a stream between the connection and its session. It precedes the listing of the
// connection, so that every close has a response.
func (u *upgrade) initStream(c *Conn) {
	stream, open := sse.New(rawConn{c}, u.stream), u.open
	c.streams, c.peerDone = true, true // the client has no close frame to wait for
	c.core.Attach(stream)
	c.mount.server.count.streams.Add(1)
	u.open = func(transport.Conn) transport.Handler {
		stream.Open(open)
		return stream
	}
}

// stream returns the stream of the connection, or nil for a WebSocket.
func (c *Conn) stream() *sse.Stream {
	stream, _ := c.core.Handler().(*sse.Stream)
	return stream
}

// beat sends the heartbeat of a stream.
func (c *Conn) beat() {
	c.lastFrame.Store(c.mount.server.now())
	c.stream().Beat()
}

// rawConn is a connection as its stream uses it.
type rawConn struct{ *Conn }

// SendBoth implements [sse.Conn].
func (c rawConn) SendBoth(first, second wsframe.Frame) {
	slow, _ := c.core.Send(c.settings(), first, second)
	if slow {
		c.mount.server.opts.Slow(c.Conn)
	}
}

// UseChunks implements [sse.Conn].
func (c rawConn) UseChunks() {
	c.core.Mu.Lock()
	defer c.core.Mu.Unlock()
	c.chunked = true
}

// Close implements [transport.Conn].
func (c rawConn) Close(code wsframe.Code, reason string) bool {
	return c.core.Close(phx.EndingOf(code), reason)
}
