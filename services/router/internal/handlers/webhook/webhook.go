// Package webhook makes the calls of skein.handler.v1 as JSON over HTTP. A [Conn] takes the
// place of a gRPC connection and returns the same status codes, so limits, metrics and the
// validation of responses do not depend on the transport.
package webhook

import (
	"context"
	"crypto/tls"
	"log/slog"
	"net/url"
	"strings"
	"sync/atomic"

	"google.golang.org/protobuf/proto"

	"github.com/skein-mesh/skein/internal/callstream"
	"github.com/skein-mesh/skein/internal/rawio"
	"github.com/skein-mesh/skein/services/router/internal/handlers/pool"
)

// Settings are the options that can change between two calls.
type Settings struct {
	Secrets    Secrets
	Headers    Headers
	FinalSlash bool // paths end with a slash
}

// Config configures the calls to one backend.
type Config struct {
	Settings    func() *Settings   // returns the current ones
	Dial        rawio.DialFunc     // opens the connections of calls; nil for TCP
	TLS         func() *tls.Config // returns the current certificates; nil trusts the authorities of the system
	MaxResponse int64              // bytes
	Log         *slog.Logger
	// Ignored receives the JSON object in a successful response that has no fields. It may be nil.
	Ignored func(ctx context.Context, kind *callstream.Kind, body []byte)
}

// endpoint is the HTTP form of one call. It keeps its settings for all attempts, even across a reload.
type endpoint struct {
	*callstream.Kind

	path     string // with the final slash, if the settings have one
	settings *Settings
	resent   int // earlier attempts
}

// Conn calls one backend. All methods may be called concurrently: cfg, basicAuth and urls never change, and each of the
// other fields synchronizes itself.
type Conn struct {
	cfg       Config
	basicAuth Headers
	urls      map[string]*url.URL // by path, with and without a final slash
	pool      *pool.Pool
	retries   retries
	gateway   gatewayDetector
}

// New returns a connection to the backend at an HTTP URL. It does not connect yet.
func New(base *url.URL, cfg Config) *Conn {
	urls := map[string]*url.URL{}
	for _, kind := range callstream.Kinds {
		for _, path := range []string{kind.Path, kind.Path + "/"} {
			to := base.JoinPath(path)
			if !strings.HasPrefix(to.Path, "/") { // the base has no path
				to.Path = "/" + to.Path
			}
			to.Host = strings.TrimSuffix(to.Host, ":")
			urls[path] = to
		}
	}

	connections := pool.New(pool.Config{URL: base, Dial: cfg.Dial, TLS: cfg.TLS, MaxBody: cfg.MaxResponse})
	return &Conn{cfg: cfg, basicAuth: basicAuth(base.User), urls: urls, pool: connections}
}

// Call is one call of a handler.
type Call struct {
	Kind     *callstream.Kind
	Request  proto.Message
	Response proto.Message // is empty at first

	Connected atomic.Bool // is set as soon as the backend may have the request; may be read while the call runs
}

// Do fills in the response of a call. Its error is a gRPC status, an [UnsentError] or an [InvalidError].
func (c *Conn) Do(ctx context.Context, call *Call) error {
	at := endpoint{Kind: call.Kind, path: call.Kind.Path, settings: c.cfg.Settings()}
	if at.settings.FinalSlash {
		at.path += "/"
	}
	request := c.request(ctx, at, call.Request)
	request.Connected = &call.Connected

	return c.retries.do(ctx, !at.Repeatable, func() error {
		defer func() { at.resent++ }()
		return c.post(ctx, at, request, call.Response)
	})
}

// post makes one attempt. It follows no redirects.
func (c *Conn) post(ctx context.Context, at endpoint, req pool.Request, into proto.Message) error {
	span := beginSpan(ctx, at, &req)
	resp, sent, err := c.pool.Send(ctx, req)
	if err != nil {
		err = unanswered(ctx, at.path, sent, err)
	} else {
		span.responded(resp)
		err = c.receive(ctx, at, resp, into)
	}
	span.end(err)
	return err
}

// Check reports whether the backend accepts connections. It sends no request, which would
// fill the log of the backend, or start a function that is paid by the call.
func (c *Conn) Check(ctx context.Context) error {
	if err := c.pool.Check(ctx); err != nil {
		return interrupted(ctx, "no connection", err)
	}
	return nil
}

// Close closes the connections that have no call.
func (c *Conn) Close() error {
	c.pool.Close()
	return nil
}
