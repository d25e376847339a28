package webhook

import (
	"cmp"
	"context"
	"crypto/tls"
	"net"
	"net/http"
	"net/url"
	"sync"
	"time"
)

const (
	// idleTime is shorter than the keep-alive of common servers (Gunicorn 2 s, Node 5 s). A push
	// that meets a connection that the server is closing fails, and cannot be repeated.
	idleTime = 1500 * time.Millisecond
	// renewTime is how long busy connections get new calls. Their successors use the current
	// addresses and certificates, and reach new instances behind a load balancer.
	renewTime = 10 * time.Second
	// connectTime ends attempts to connect, which continue after their call has ended.
	connectTime = 5 * time.Second
)

// pool has the connections to one backend.
type pool struct {
	// Static after construction.
	tls  func() *tls.Config // may be nil
	size int

	mu        sync.Mutex // guards the fields below
	transport *http.Transport
	expires   time.Time
}

// current returns the transport for a call. The connections of earlier ones end after idleTime.
func (p *pool) current() *http.Transport {
	p.mu.Lock()
	defer p.mu.Unlock()
	if now := time.Now(); now.After(p.expires) {
		p.expires = now.Add(renewTime)
		p.transport = &http.Transport{
			DialContext: (&net.Dialer{Timeout: connectTime}).DialContext, TLSHandshakeTimeout: connectTime,
			TLSClientConfig: p.tlsConfig(), ForceAttemptHTTP2: true, MaxResponseHeaderBytes: smallResponse,
			MaxConnsPerHost: p.size, MaxIdleConnsPerHost: p.size, IdleConnTimeout: idleTime,
		}
	}
	return p.transport
}

func (p *pool) tlsConfig() *tls.Config {
	if p.tls == nil {
		return nil
	}
	return p.tls()
}

// probe opens a connection and closes it again.
func (p *pool) probe(ctx context.Context, to *url.URL) error {
	dial := new(net.Dialer).DialContext
	if to.Scheme == "https" {
		dial = (&tls.Dialer{Config: p.tlsConfig()}).DialContext
	}
	conn, err := dial(ctx, "tcp", net.JoinHostPort(to.Hostname(), cmp.Or(to.Port(), to.Scheme)))
	if err == nil {
		_ = conn.Close() // nothing was sent
	}
	return err
}
