// Package http1 is a client for HTTP/1.1 whose caller writes the request and reads the response itself. An
// [http.Transport] passes both to further goroutines, which costs more than the request.
//
// It sends the bytes that a transport would send, parses with [http.ReadResponse], and returns errors with the same
// texts. It never sends a request twice. See docs/decisions/0053-calls-use-their-connection.md.
package http1

import (
	"context"
	"crypto/tls"
	"errors"
	"log/slog"
	"net/http"
	"net/url"
	"time"

	"github.com/skein-mesh/skein/internal/rawio"
)

// Supported reports whether a [Client] can use the sockets of this system.
const Supported = rawio.Supported

// ErrHTTP2 means that the server has chosen HTTP/2 for a new connection. The request was not sent.
var ErrHTTP2 = errors.New("the server has chosen HTTP/2")

// Config configures the connections to one server.
type Config struct {
	Dial          rawio.DialFunc // must limit its own time; its connections must suit [rawio.ReadNow]
	TLS           *tls.Config    // may be nil
	HandshakeTime time.Duration
	IdleTime      time.Duration
	MaxConns      int   // 0 for no limit
	MaxHead       int64 // bytes of a response before its body, including those of informational responses
	Log           *slog.Logger
}

// Request is a POST request. Its body must never change, because writing it can outlast the call.
type Request struct {
	URL    *url.URL // has the same scheme and host in all requests of a client
	Host   string   // replaces the URL's host in the header, unless it is empty
	Header http.Header
	Body   []byte
}

// Client calls one server. All methods may be called concurrently.
type Client struct{ pool pool }

// New returns a client without connections.
func New(cfg Config) *Client { return &Client{pool{cfg: cfg}} }

// Post sends a request, and either passes its response to read, or returns an error. The response is valid until
// read returns. Post calls connected before it writes the first byte, so without that call, nothing was sent.
func (c *Client) Post(ctx context.Context, req Request, connected func(reused bool), read func(*http.Response)) error {
	host, err := req.check()
	if err != nil {
		return err
	}
	conn, err := c.pool.get(ctx, req.URL)
	if err != nil {
		return err
	}
	connected(conn.reused)

	stop := context.AfterFunc(ctx, conn.close)
	conn.send(req, host)
	reusable, err := conn.receive(req.acceptsGzip(), read)
	cancelled := !stop()

	if reusable && !cancelled {
		c.pool.put(conn)
	} else {
		c.pool.discard(conn)
	}

	if err != nil && cancelled {
		return context.Cause(ctx)
	}
	return err
}

// CloseIdleConnections closes the connections without a call. Until the next call begins, the others are closed as
// soon as their calls end.
func (c *Client) CloseIdleConnections() { c.pool.closeIdle() }
