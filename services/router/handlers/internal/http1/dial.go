package http1

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"net"
	"net/url"
	"strings"
	"unicode"

	"golang.org/x/net/idna"

	"github.com/skein-mesh/skein/internal/rawio"
)

var errSlowHandshake = errors.New("net/http: TLS handshake timeout")

// connect opens a connection to the server of a URL.
func (cfg Config) connect(ctx context.Context, to *url.URL) (*conn, error) {
	secure := to.Scheme == "https"
	port := "80"
	if secure {
		port = "443"
	}

	name := dnsName(to.Hostname())
	dialed, err := cfg.Dial(ctx, "tcp", net.JoinHostPort(name, cmp.Or(to.Port(), port)))
	if err != nil {
		return nil, err
	}
	s := &socket{Conn: rawio.Wrap(dialed)}
	if !secure {
		return newConn(s, s, cfg), nil
	}

	config := cmp.Or(cfg.TLS.Clone(), new(tls.Config))
	config.ServerName = cmp.Or(config.ServerName, name)
	stream := tls.Client(s, config)
	if err := cfg.handshake(ctx, stream); err != nil {
		_ = stream.Close() // no request was sent
		return nil, err
	}
	return newConn(s, stream, cfg), nil
}

func (cfg Config) handshake(ctx context.Context, stream *tls.Conn) error {
	ctx, cancel := context.WithTimeoutCause(ctx, cfg.HandshakeTime, errSlowHandshake)
	defer cancel()

	if err := stream.HandshakeContext(ctx); err != nil {
		return cmp.Or(context.Cause(ctx), err)
	}
	if stream.ConnectionState().NegotiatedProtocol == "h2" {
		return ErrHTTP2
	}
	return nil
}

// dnsName converts an international name. An invalid one stays as it is, so that the resolver reports it.
func dnsName(host string) string {
	international := strings.ContainsFunc(host, func(r rune) bool { return r > unicode.MaxASCII })
	if ascii, err := idna.Lookup.ToASCII(host); international && err == nil {
		return ascii
	}
	return host
}
