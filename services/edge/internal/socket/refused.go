package socket

import (
	"fmt"
	"net"
	"net/http"
	"strings"

	"github.com/gofiber/fiber/v3"

	"github.com/skein-mesh/skein/internal/steps"
	"github.com/skein-mesh/skein/pkg/phx"
)

// refused is the reason why a request or a connection got no socket.
type refused uint8

const (
	refusedMalformed     refused = iota // not a valid WebSocket handshake
	refusedDraining                     // the edge is draining or stopping
	refusedVersion                      // unsupported serializer version
	refusedSubprotocol                  // no subprotocol that the mount supports
	refusedAddress                      // too many sockets from one address
	refusedAdmission                    // rejected by [Mount.Admit]: origin, token or handler
	refusedPeer                         // not a load balancer from [Options.Balancers]
	refusedProxy                        // the PROXY protocol header is missing, unexpected, late, too long or malformed
	refusedFull                         // the process is at its limit of connections or memory
	refusedBusy                         // too many handshakes are in progress
	refusedHeader                       // the request is above [Limits.MaxHeader]
	refusedPath                         // a request for a socket outside the mounts
	refusedCertificate                  // the client ended the TLS handshake after it had the certificate
	refusedTLS                          // any other error of the TLS handshake
	refusedPlaintext                    // no TLS at a port with TLS
	refusedUnexpectedTLS                // TLS at a port without it
	refusedProtocol                     // not HTTP/1.1
	refusedTimeout                      // the first request began, but did not end within [Limits.Handshake]
	refusedStream                       // not a valid request for server-sent events, or the mount serves none
	refusals                            // number of reasons
)

// The log messages for refusals. Only ofSocket counts as a rejected client in the overview, because
// port scanners cause ofConnection, and a full edge has its own finding.
const (
	ofSocket     = "socket refused"
	ofConnection = "connection refused"
)

// reasons has the metric label, the log message and the likely cause of each refusal. One without a log message is
// only counted.
var reasons = [refusals]struct{ name, message, cause string }{ //nolint:gochecknoglobals // a constant table
	refusedMalformed:     {"malformed", ofSocket, "the request is no valid WebSocket handshake"},
	refusedDraining:      {name: "draining"},  // a part of each deployment
	refusedAdmission:     {name: "admission"}, // Admit logs it with its own reason
	refusedVersion:       {"version", ofSocket, "the parameter vsn is neither 1.0.0 nor 2.0.0; check the client library"},
	refusedSubprotocol:   {"subprotocol", ofSocket, "the client offers none of the subprotocols of the mount"},
	refusedAddress:       {"address", ofSocket, "the address has reached sockets-per-ip"},
	refusedPeer:          {"peer", ofConnection, "PROXY protocol: the address is not in proxy-protocol-from; add the network of the load balancer"},
	refusedProxy:         {"proxy_header", ofSocket, "Skein and the load balancer do not agree about the PROXY protocol"},
	refusedFull:          {"full", ofConnection, "the edge is at its limit of connections or memory; add edges"},
	refusedBusy:          {"busy", ofConnection, "too many handshakes are in progress; add edges or CPUs"},
	refusedHeader:        {"header_size", ofSocket, "the URL, cookies and other headers are too large; raise max-header-size"},
	refusedPath:          {"path", ofSocket, "no mount serves this path; check the URL of the client, and whether a proxy changes it"},
	refusedCertificate:   {"tls_certificate", ofSocket, "the client probably rejects the certificate; check the names, the expiry and the intermediate certificates in public-tls-cert"},
	refusedTLS:           {"tls_handshake", ofConnection, "the TLS handshake failed; the client may be too old, or offer only HTTP/2"},
	refusedPlaintext:     {"plaintext", ofConnection, "this port requires TLS; use wss:// or https://, also from a proxy"},
	refusedUnexpectedTLS: {"unexpected_tls", ofConnection, "this port has no TLS; use ws:// or http://, or set public-tls-cert"},
	refusedProtocol:      {"not_http", ofConnection, "the client sent no complete and valid HTTP/1.1 request; it was interrupted, or a proxy uses HTTP/2 toward edges"},
	refusedStream:        {"sse_request", ofSocket, "the request for server-sent events is invalid"},
	refusedTimeout:       {"handshake_timeout", ofConnection, "the request was incomplete after handshake-timeout; check the network of the client, and the load of Skein"},
}

// String returns the attribute "reason" of skein.socket.refusals.
func (r refused) String() string { return reasons[r].name }

// record counts a refusal, and reports it to operators with its likely cause, because browsers
// do not show why a connection failed. detail may be empty, and must contain no token.
func (s *Server) record(why refused, remote net.Addr, detail string) {
	s.recordFrom(reasons[why].message == ofSocket, why, remote, detail)
}

// recordRequest is record for a complete request. It takes the peer for a client, and not for a scanner, if the request
// names a serializer or asks for server-sent events.
func (s *Server) recordRequest(why refused, c fiber.Ctx, detail string) {
	s.recordFrom(c.Query("vsn") != "" || asksForEvents(c), why, c.RequestCtx().RemoteAddr(), detail)
}

func asksForEvents(c fiber.Ctx) bool {
	if c.Query("topic") != "" && strings.HasSuffix(sentPath(c), "/sse") {
		return true
	}
	return c.Get(fiber.HeaderAccept) == "text/event-stream" && c.Get("Sec-Fetch-Mode") != ""
}

// recordFrom also counts a failed connect if the peer is a client.
func (s *Server) recordFrom(client bool, why refused, remote net.Addr, detail string) {
	s.count.refused[why].Add(1)
	r := reasons[why]
	if r.message == "" {
		return
	}

	if detail != "" {
		r.cause += fmt.Sprintf(" (%.300s)", detail)
	}
	s.opts.Rejected.Add(s.runCtx, r.name, r.message, "remote", remote.String(), "detail", r.cause)
	if client {
		s.opts.Rejected.At(steps.Connect).Failed(r.name, func() string { return r.cause })
	}
}

// recordStray records a request for a socket, or a publish, that the fallback handler has answered. Other
// requests are no clients, whatever their status.
func (s *Server) recordStray(c fiber.Ctx) {
	path := strings.TrimSuffix(sentPath(c), "/")
	transport := strings.HasSuffix(path, suffix) || strings.HasSuffix(path, "/longpoll") || asksForEvents(c)
	status := c.Response().StatusCode()
	noRoute := status == http.StatusNotFound || status == http.StatusMethodNotAllowed

	switch {
	case c.RequestCtx().Hijacked(), status == http.StatusServiceUnavailable:
		// The fallback handler serves it, as for the dashboard of skein dev.
		return
	case c.Method() == http.MethodPost && strings.Contains(path, "/v1/publish"):
		s.opts.Rejected.At(steps.Publish).Failed("wrong_port",
			func() string { return "the request arrived at the port for clients" })
		return
	case transport && noRoute: // These two cases are clients with a wrong path, which are recorded below.
	case c.Get(fiber.HeaderSecWebSocketKey) != "":
	default:
		return
	}

	if asksForEvents(c) && noRoute {
		s.Streams().Stopped.Add(1)
	}

	var served []string
	got := sentPath(c)
	for _, m := range s.mounts {
		served = append(served, m.Path+suffix)
		got = withoutParams(got, m.Path)
	}
	if end := strings.IndexAny(got, "&=%;"); end >= 0 { // a misplaced query string can have a token
		got = got[:end+1] + "..."
	}
	s.recordRequest(refusedPath, c, fmt.Sprintf("got %.100q, sockets are at %s", got, strings.Join(served, ", ")))
}

// withoutParams replaces the values of a mount's parameters by their names, as far as the path begins like the mount.
func withoutParams(path, mount string) string {
	segments, pattern := strings.Split(path, "/"), strings.Split(mount, "/")
	for i := range min(len(segments), len(pattern)) {
		if strings.HasPrefix(pattern[i], ":") {
			segments[i] = pattern[i]
		} else if !strings.EqualFold(segments[i], pattern[i]) {
			break
		}
	}
	return strings.Join(segments, "/")
}

// recordEnding reports a socket that was closed for what its client sent. Such a client
// reconnects and fails again. skein.socket.closes counts it.
func (s *Server) recordEnding(c *Conn) {
	var cause string
	step := steps.Push
	switch c.core.Cause() {
	case phx.EndedProtocol:
		cause = "the client sent an invalid WebSocket frame; check its library, and the proxies on the way"
		if c.streams {
			cause = "the client sent data after its request for server-sent events"
		}
	case phx.EndedPayload:
		cause = "the client sent text that is not UTF-8"
		if c.deflate {
			cause += ", or keeps its compression context although it must not; turn compress off for such clients"
		}
	case phx.EndedTooBig:
		cause = "the client sent more than max-frame-size or max-fragmented-message-size"
	case phx.EndedInternal:
		step = steps.Join // the first message of such a client
		cause = "the client sent an invalid Phoenix message, or the log has an internal error; check that vsn in its URL matches its serializer; " +
			"if it does, " + steps.LostQuery
	case phx.EndedIdle:
		s.opts.Rejected.Reached(steps.IdleSocket, func() string { return "a client of " + c.mount.Path })
		return
	default:
		return
	}

	s.opts.Rejected.Add(s.runCtx, "closed_"+c.core.Cause().String(), "socket closed",
		"remote", c.addr.String(), "mount", c.mount.Path, "detail", cause)
	s.opts.Rejected.At(step).Failed("closed_"+c.core.Cause().String(), func() string { return cause })
}
