package pool

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"net"
	"net/url"
	"slices"
	"strings"
	"time"

	"golang.org/x/net/http/httpguts"

	"github.com/skein-mesh/skein/internal/rawio"
)

// connectTime ends each of the handshakes of TCP and of TLS.
const connectTime = 5 * time.Second

var errNoStreams = errors.New("http2: the new connection accepts no requests")

// addressOf returns the address to dial for a URL, and the value of the header Host.
func addressOf(to *url.URL) (address, host string) {
	host = strings.TrimSuffix(to.Host, ":")
	if ascii, err := httpguts.PunycodeHostPort(host); err == nil { // otherwise the resolver reports the name
		host = ascii
	}

	name := (&url.URL{Host: host}).Hostname()
	port := cmp.Or(to.Port(), map[string]string{"http": "80", "https": "443"}[to.Scheme])
	if _, zone, hasZone := strings.Cut(name, "%"); hasZone { // an interface means nothing to another machine
		host = strings.Replace(host, "%"+zone, "", 1)
	}
	return net.JoinHostPort(name, port), host
}

// dialForWaiting starts a dial for each waiting call that lacks one. With HTTP/2, they share one.
func (p *Pool) dialForWaiting() {
	needed := len(p.waiting)
	if p.multiplexed {
		needed = min(needed, 1)
	}
	for p.dials < needed {
		p.dial(nil)
	}
}

// dial opens a connection in the background. old is the connection of HTTP/2 that it replaces, or nil. That one ends
// even if the dial fails, so that the next call reports the error.
func (p *Pool) dial(old *conn) {
	p.dials++
	go func() {
		c, err := p.connect()

		p.mu.Lock()
		defer p.unlock()

		p.dials--
		if old != nil && !old.retired {
			p.retire(old)
		}
		if err == nil {
			err = p.arrive(c)
		}
		for err != nil && len(p.waiting) > p.dials { // the calls that no other dial will serve get the error
			p.grant(lease{err: err})
		}
		p.dialForWaiting()
	}()
}

// arrive passes a new connection to the waiting calls.
//
// A new connection of HTTP/1.1 is closed if no call waits, because servers treat an unused one differently: Gunicorn
// gives it a worker, nginx has another timeout for it, and a Go server that stops leaves it open, but drops its first
// request.
func (p *Pool) arrive(c *conn) error {
	p.multiplexed = c.streams != nil
	needed := len(p.waiting) > 0
	successor := p.multiplexed && len(p.ready) == 0
	if !needed && !successor {
		p.retire(c)
		return nil
	}

	c.opened = time.Now()
	c.idleSince = c.opened
	p.offer(c, c.opened)
	if needed && c.calls == 0 {
		return cmp.Or(p.open.Err(), errNoStreams)
	}
	return nil
}

func (p *Pool) connect() (*conn, error) {
	config, epoch := p.certificates()
	if !p.fast {
		client, streams, err := p.connectStandard(config)
		return &conn{client: client, streams: streams, epoch: epoch}, err
	}

	socket, err := p.dialTCP(p.open, "tcp", p.address)
	if err != nil {
		return nil, err
	}
	return &conn{client: newFastClient(socket, p.host, p.bodies), epoch: epoch}, nil
}

func (p *Pool) dialTCP(ctx context.Context, network, address string) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, connectTime)
	defer cancel()

	dial := p.cfg.Dial
	if dial == nil {
		dial = new(net.Dialer).DialContext
	}
	return rawio.Dialer(dial)(ctx, network, address)
}

// certificates returns the current configuration of TLS, and the epoch of a connection that uses it. A change begins
// a new epoch, so it applies to all calls within renewTime.
func (p *Pool) certificates() (_ *tls.Config, epoch int) {
	var config *tls.Config
	if p.cfg.TLS != nil && p.cfg.URL.Scheme == "https" {
		config = p.cfg.TLS()
	}

	p.mu.Lock()
	defer p.unlock()
	if p.trusted != nil && config != nil && !sameCertificates(p.trusted, config) {
		p.epoch++
	}
	p.trusted = config
	return config.Clone(), p.epoch
}

func sameCertificates(a, b *tls.Config) bool {
	sameChain := func(a, b tls.Certificate) bool { return slices.EqualFunc(a.Certificate, b.Certificate, bytes.Equal) }
	return a.RootCAs.Equal(b.RootCAs) && slices.EqualFunc(a.Certificates, b.Certificates, sameChain)
}

// Check opens a connection and closes it again. It bypasses [Config.Dial], because a router at its limit of file
// descriptors must not report the backend as down.
//
// It must be called every few seconds, because it also notices that the certificates of either side have changed.
func (p *Pool) Check(ctx context.Context) error {
	dial := new(net.Dialer).DialContext
	if p.cfg.URL.Scheme == "https" {
		config, _ := p.certificates()
		dial = (&tls.Dialer{Config: config}).DialContext
	}

	socket, err := dial(ctx, "tcp", p.address)
	if err != nil {
		p.mu.Lock()
		defer p.unlock()
		p.epoch++
		return err
	}

	_ = socket.Close() // nothing was sent
	return nil
}
