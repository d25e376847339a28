package socket

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/gofiber/fiber/v3"
	"github.com/valyala/fasthttp"

	"github.com/skein-mesh/skein/internal/wait"
	"github.com/skein-mesh/skein/pkg/wsframe"
	"github.com/skein-mesh/skein/services/edge/internal/backoff"
	"github.com/skein-mesh/skein/services/edge/internal/sse"
	"github.com/skein-mesh/skein/services/edge/internal/transport"
)

// upgrade is a request that becomes a WebSocket or a stream.
type upgrade struct {
	request *transport.Request
	mount   *mount
	open    func(transport.Conn) transport.Handler
	deflate string       // the response to the offer of compression; empty without compression
	accept  string       // the response to a key that package websocket would reject; otherwise empty
	stream  *sse.Request // nil for a WebSocket

	farewell wsframe.Frame // the only frame for a refused client; zero for an admitted one
	delay    time.Duration // of this frame; a late handshake would delay the other tabs of a browser
}

// init sets up the connection of an upgrade.
func (u *upgrade) init(c *Conn, d transport.Driver) {
	c.id = u.request.Connection
	c.mount = u.mount
	c.addr = u.request.Remote.Addr()
	c.deflate = u.deflate != ""
	c.core.Init(d)
	if u.stream != nil {
		u.initStream(c)
	} else {
		c.core.UsePings()
	}
}

// refusal is the response to a rejected upgrade.
type refusal struct {
	backoff.Refusal

	why    refused
	detail string // for operators
}

func badRequest(reason string) *refusal {
	return &refusal{backoff.Refusal{Status: http.StatusBadRequest, Body: reason}, refusedMalformed, reason}
}

func refuse(status int, why refused) *refusal {
	return &refusal{Refusal: backoff.Refusal{Status: status}, why: why}
}

// screen returns the handler that checks upgrades and rejects invalid ones with the
// same responses as Phoenix. Package websocket would respond with 426 to all of them.
func (s *Server) screen(m *mount) fiber.Handler {
	return func(c fiber.Ctx) error {
		up, protocol, no := s.checkUpgrade(c, m)
		if no != nil {
			s.recordRequest(no.why, c, no.detail)
			if !no.Follows {
				s.delay(no.After)
				return no.respond(c)
			}
			// This client reads its refusal from a close frame, so the handshake succeeds; see [Server.dismiss].
			up.farewell, up.delay = backoff.Close(no.Refusal), no.After
			acceptedConnOf(c).upgrade = up
		}

		up.normalise(c, protocol)
		return c.Next()
	}
}

func (r *refusal) respond(c fiber.Ctx) error {
	if r.RetryAfter == 0 {
		return c.Status(r.Status).SendString(r.Body)
	}
	c.Set(fiber.HeaderRetryAfter, backoff.Seconds(r.RetryAfter))
	c.Set(fiber.HeaderContentType, fiber.MIMEApplicationJSON)
	return c.Status(r.Status).Send(backoff.Reason(r.Body, r.RetryAfter))
}

// maxDelayed is the maximum number of rejections that wait for their delay. Each needs
// a goroutine and the buffers of its request. Above the limit, rejections are sent
// immediately, so that a flood of rejected requests does not exhaust the memory.
const maxDelayed = 1024

// delay waits before a rejection is sent.
func (s *Server) delay(after time.Duration) {
	if after <= 0 {
		return
	}

	waiting := s.delayed.Add(1)
	defer s.delayed.Add(-1)
	if waiting > maxDelayed {
		return
	}
	wait.Sleep(s.runCtx, after)
}

// checkUpgrade returns the upgrade of a request and the selected subprotocol, or a
// refusal. A refusal of [Mount.Admit] comes with both.
func (s *Server) checkUpgrade(c fiber.Ctx, m *mount) (*upgrade, string, *refusal) {
	if c.Method() != http.MethodGet {
		return nil, "", &refusal{
			backoff.Refusal{Status: http.StatusBadRequest}, refusedMalformed, "the method is " + c.Method(),
		}
	}
	if no := s.checkCapacity(c); no != nil {
		return nil, "", no
	}
	if reason := upgradeProblem(c); reason != "" {
		no := badRequest(reason)
		no.detail = "a proxy must use HTTP/1.1 and pass the headers Upgrade and Connection: " + reason
		return nil, "", no
	}

	r, err := s.request(c)
	if err != nil {
		return nil, "", badRequest(err.Error())
	}
	protocols, err := transport.ParseSubprotocols(lines(c, fiber.HeaderSecWebSocketProtocol))
	if err != nil {
		return nil, "", badRequest(err.Error())
	}
	r.AuthToken = protocols.Token

	var ok bool
	r.Version, ok = transport.ParamsVersion(r.Params)
	if !ok {
		return nil, "", refuse(http.StatusForbidden, refusedVersion)
	}
	protocol, ok := protocols.Choose(m.config().Subprotocols)
	if !ok {
		return nil, "", refuse(http.StatusForbidden, refusedSubprotocol)
	}

	up := &upgrade{request: r, mount: m}
	if m.config().Compress && !transport.KeepsContext(c.Get(fiber.HeaderUserAgent)) {
		up.deflate = transport.AcceptDeflate(lines(c, fiber.HeaderSecWebSocketExtensions))
	}
	return up, protocol, s.admit(c, up)
}

// checkCapacity returns a refusal if the server takes no new clients.
func (s *Server) checkCapacity(c fiber.Ctx) *refusal {
	switch {
	case s.leaving():
		return &refusal{
			backoff.Refusal{Status: http.StatusServiceUnavailable, Body: "this edge is draining, try another one"},
			refusedDraining, "",
		}
	case acceptedConnOf(c).surplus:
		return &refusal{Full(), refusedFull, ""}
	}
	return nil
}

// admit checks the address and calls Admit of the mount. Without a refusal, the connection has
// its upgrade afterwards.
func (s *Server) admit(c fiber.Ctx, up *upgrade) *refusal {
	if !s.opts.Addresses.below(up.request.Remote.Addr()) {
		return &refusal{
			backoff.Refusal{Status: http.StatusTooManyRequests, Body: "too many sockets from this address"},
			refusedAddress, "",
		}
	}

	ctx, cancel := context.WithTimeout(s.runCtx, s.opts.Limits.Handshake)
	defer cancel()
	open, no := up.mount.Admit(ctx, up.request)
	switch {
	case no.Status != 0:
		return &refusal{no, refusedAdmission, ""}
	case open == nil:
		return refuse(http.StatusInternalServerError, refusedAdmission)
	}

	up.open = open
	acceptedConnOf(c).upgrade = up
	return nil
}

// acceptedConnOf returns the connection of a request. All connections have this type,
// because [Server.receive] creates them.
func acceptedConnOf(c fiber.Ctx) *acceptedConn {
	g, _ := c.RequestCtx().Conn().(*acceptedConn)
	return g
}

var errPath = errors.New("the path is malformed")

// request copies the data that is needed after the HTTP request. The token from the
// subprotocols is added later.
func (s *Server) request(c fiber.Ctx) (*transport.Request, error) {
	head := &c.Request().Header
	u, err := url.ParseRequestURI(string(head.RequestURI()))
	if err != nil {
		return nil, errPath
	}
	u.Scheme = "http"
	u.Host = strings.ToValidUTF8(string(c.Request().Host()), "")
	u.User = nil
	if acceptedConnOf(c).tlsState() != nil {
		u.Scheme = "https"
	}

	params, err := transport.ParseParams(u.RawQuery)
	if err != nil {
		return nil, err
	}
	for _, name := range c.Route().Params {
		value, err := url.PathUnescape(c.Params(name))
		if err != nil || !utf8.ValidString(value) {
			return nil, errPath
		}
		params.Set(strings.Clone(name), strings.Clone(value))
	}

	all := headers(head)
	header := transport.VisibleHeader(all)
	_, hasOrigin := header["Origin"]
	return &transport.Request{
		Connection: s.opts.NextID(),
		Transport:  transport.WebSocket,
		URL:        u,
		Params:     params,
		Remote:     addrPort(c.RequestCtx().RemoteAddr()),
		Origin:     header.Get("Origin"),
		HasOrigin:  hasOrigin,
		Header:     header,
		AllHeaders: all,
	}, nil
}

// headers copies all headers. Their names and values share one allocation.
func headers(head *fasthttp.RequestHeader) http.Header {
	const usual = 16 // of a browser
	var text strings.Builder
	text.Grow(len(head.RawHeaders()))
	keep := func(b []byte) string {
		text.Write(b)
		return text.String()[text.Len()-len(b):]
	}

	all, values := http.Header{}, make([]string, 0, usual)
	for name, value := range head.AllInOrder() { // All would parse the cookies, and drop some
		values = append(values, keep(value))
		key := http.CanonicalHeaderKey(keep(name))
		if earlier := all[key]; earlier != nil {
			all[key] = append(earlier, values[len(values)-1])
		} else {
			all[key] = slices.Clip(values[len(values)-1:])
		}
	}
	return all
}

// normalise removes everything from the request that package websocket does not need.
// Otherwise the package copies every header and parameter into maps, and reads only one line of each header.
func (u *upgrade) normalise(c fiber.Ctx, protocol string) {
	h := &c.Request().Header
	key := strings.Clone(c.Get(fiber.HeaderSecWebSocketKey))
	if !isRegularKey(key) {
		key, u.accept = anyRegularKey, acceptKey(key)
	}
	h.Reset()
	c.Request().URI().SetQueryString("")

	h.Set(fiber.HeaderConnection, "Upgrade")
	h.Set(fiber.HeaderUpgrade, "websocket")
	h.Set(fiber.HeaderSecWebSocketVersion, "13")
	h.Set(fiber.HeaderSecWebSocketKey, key)
	if protocol != "" {
		c.Set(fiber.HeaderSecWebSocketProtocol, protocol)
	}
}

// upgradeProblem returns why a request is not a WebSocket handshake, or "".
func upgradeProblem(c fiber.Ctx) string {
	for _, must := range []struct{ header, token string }{
		{"connection", "upgrade"},
		{"upgrade", "websocket"},
	} {
		found := false
		for t := range transport.HeaderList(lines(c, must.header)) {
			found = found || strings.EqualFold(t, must.token)
		}
		if !found {
			return fmt.Sprintf("'%s' header must contain '%s', got %s", must.header, must.token, quoted(c, must.header))
		}
	}

	if c.Get(fiber.HeaderSecWebSocketKey) == "" {
		return "'sec-websocket-key' header is absent"
	}
	if c.Get(fiber.HeaderSecWebSocketVersion) != "13" {
		c.Set(fiber.HeaderSecWebSocketVersion, "13") // RFC 6455, section 4.4
		return "'sec-websocket-version' header must equal '13', got " + quoted(c, fiber.HeaderSecWebSocketVersion)
	}
	return ""
}

// lines returns the values of a header, one for each line.
func lines(c fiber.Ctx, header string) (all []string) {
	for _, line := range c.Request().Header.PeekAll(header) {
		all = append(all, string(line))
	}
	return all
}

func quoted(c fiber.Ctx, header string) string {
	all := lines(c, header)
	for i, line := range all {
		all[i] = fmt.Sprintf("%q", line)
	}
	return "[" + strings.Join(all, ", ") + "]"
}

// addrPort returns the zero value if a is not an IP address.
func addrPort(a net.Addr) netip.AddrPort {
	if tcp, ok := a.(*net.TCPAddr); ok {
		ap := tcp.AddrPort()
		return netip.AddrPortFrom(ap.Addr().Unmap(), ap.Port())
	}
	return netip.AddrPort{}
}
