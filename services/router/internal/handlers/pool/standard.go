package pool

import (
	"bytes"
	"context"
	"crypto/tls"
	"io"
	"net"
	"net/http"
	"net/http/httptrace"
	"regexp"
	"strings"

	"github.com/skein-mesh/skein/internal/rawio"
)

// standardClient is a connection of net/http, with HTTP/1.1 or HTTP/2.
type standardClient struct {
	conn        *http.ClientConn
	socket      net.Conn // below TLS
	multiplexed bool
	bodies      *bodyReader

	answered bool // with HTTP/1.1, it has had a response; before that, TLS can still send its session tickets
}

// connectStandard opens a connection. It has streams if the backend chooses HTTP/2.
func (p *Pool) connectStandard(config *tls.Config) (*standardClient, streams, error) {
	c := &standardClient{bodies: p.bodies}
	transport := &http.Transport{
		DialContext: func(ctx context.Context, network, address string) (_ net.Conn, err error) {
			c.socket, err = p.dialTCP(ctx, network, address)
			return c.socket, err
		},
		TLSClientConfig:        config,
		TLSHandshakeTimeout:    connectTime,
		ForceAttemptHTTP2:      true,
		MaxResponseHeaderBytes: maxHead,
	}

	ctx := httptrace.WithClientTrace(p.open, &httptrace.ClientTrace{
		TLSHandshakeDone: func(state tls.ConnectionState, _ error) { c.multiplexed = state.NegotiatedProtocol == "h2" },
	})

	var err error
	c.conn, err = transport.NewClientConn(ctx, p.cfg.URL.Scheme, p.address)
	if err != nil || !c.multiplexed {
		return c, nil, err
	}
	return c, c.conn, nil
}

func (c *standardClient) close() { _ = c.conn.Close() } // it has no call

// check also asks the kernel, because in a busy process, the goroutine that reads the connection can run much later.
func (c *standardClient) check() error {
	if c.answered && rawio.HasUnread(c.socket) {
		return errClosedIdle
	}
	return c.conn.Err()
}

func (c *standardClient) post(ctx context.Context, req Request, last bool) result {
	header := make(http.Header, len(req.Header)+2)
	for _, field := range req.Header {
		header[field.Name] = []string{field.Value}
	}
	header["Accept-Encoding"] = []string{"gzip"} // net/http then leaves the body compressed
	if !c.multiplexed {
		header["Connection"] = []string{connectionHeader(last)}
	}

	standard := http.Request{ // without GetBody, so that net/http cannot send it again
		Method:        http.MethodPost,
		URL:           req.URL,
		Host:          req.Host,
		Header:        header,
		Body:          io.NopCloser(bytes.NewReader(req.Body)),
		ContentLength: int64(len(req.Body)),
	}
	resp, err := c.conn.RoundTrip(standard.WithContext(ctx))
	if err != nil {
		return result{err: err, unsent: unprocessed.MatchString(err.Error())}
	}

	r := c.bodies.finish(ctx, fromStandard(resp))
	_ = resp.Body.Close() // it was only read
	if !c.multiplexed {
		c.answered = true
		r.reusable = r.reusable && !last && c.conn.Available() > 0
	}
	return r
}

// connectionHeader returns the value of the header Connection. Keep-alive is the default of HTTP/1.1, but Apache
// states its time only if it is asked.
func connectionHeader(last bool) string {
	if last {
		return "close"
	}
	return "keep-alive"
}

func fromStandard(resp *http.Response) incoming {
	in := incoming{
		response: Response{Status: resp.StatusCode, Version: "2", Header: resp.Header},
		body:     resp.Body,
		length:   resp.ContentLength,
		encoding: resp.Header.Get("Content-Encoding"),
		closes:   resp.Close,
	}
	if resp.ProtoMajor > 1 {
		return in
	}

	in.response.Version = strings.TrimPrefix(resp.Proto, "HTTP/")
	in.response.Unframed = resp.ContentLength < 0 && len(resp.TransferEncoding) == 0
	for _, value := range resp.Header["Keep-Alive"] {
		in.stated = statedTime(in.stated, value)
	}
	return in
}

// unprocessed matches the errors of net/http which prove that the backend has not processed a request. They are not
// exported, so a test causes each one. Other errors can quote the backend, so the match begins with the text.
var unprocessed = regexp.MustCompile(`^(` +
	// HTTP/1.1: the connection had ended before the request was written.
	`(net/http: HTTP/1.x transport connection broken: )?(http: server closed idle connection|readLoopPeekFailLocked: )` +
	// HTTP/2: the same, and the two cases of RFC 9113, section 8.7.
	`|http2: client conn (not usable|could not be established)` +
	`|http2: Transport received Server's graceful shutdown GOAWAY` +
	`|stream error: stream ID \d+; REFUSED_STREAM)`)
