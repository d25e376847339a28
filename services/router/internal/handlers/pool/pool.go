// Package pool has the connections of a router to one HTTP handler, and sends each request at most once.
//
// A request that crosses the close of its connection fails, and nothing shows whether it was processed. So reuse.go
// allows only the pauses that all common servers allow, or that this server has stated. take.go gives calls their
// connections, and dial.go opens them. fast.go speaks http:// with fasthttp, and standard.go https:// with net/http.
//
// Terms:
//
//   - A pause is the time for which a connection has been idle. A server states its limit in the header Keep-Alive.
//   - Calls share connections of HTTP/1.1 if they reuse them one after the other. They do so only after the server has
//     stated a limit, or has kept an idle connection open. Otherwise each call is alone on a new connection.
//   - A new epoch begins when the open connections become doubtful: after a failure, or a change of certificates.
package pool

import (
	"context"
	"crypto/tls"
	"net/url"
	"slices"
	"sync"
	"time"

	"github.com/skein-mesh/skein/internal/rawio"
)

// Config configures the connections to one backend.
type Config struct {
	URL     *url.URL
	Dial    rawio.DialFunc     // opens the connections of calls; nil for TCP
	TLS     func() *tls.Config // returns a new value with the current certificates; nil trusts those of the system
	MaxBody int64              // bytes of a response, after decompression
}

// Pool has the connections to one backend. It has no limit of its own, and opens at most one connection for each
// concurrent call. All methods may be called concurrently.
type Pool struct {
	// Static after construction.
	cfg       Config
	address   string // for a dial
	host      string // for the header Host
	fast      bool   // requests use fasthttp
	bodies    *bodyReader
	open      context.Context // ends with Close
	stopDials context.CancelFunc

	mu      sync.Mutex   // guards the fields below, and those of the connections
	ready   []*conn      // idle connections, the latest last, and busy ones of HTTP/2
	waiting []chan lease // calls without a connection, the oldest first; whoever removes one sends its lease
	dials   int          // that are running
	sweeper *time.Timer  // runs while ready has connections; otherwise nil
	ended   []*conn      // unlock closes them

	multiplexed bool        // the backend has chosen HTTP/2 for the latest connection
	shares      bool        // connections of HTTP/1.1 are reused; reuse.go decides that
	aloneUntil  time.Time   // until then, shares stays false
	epoch       int         // connections of an earlier epoch are not reused after a pause of idleTime
	trusted     *tls.Config // the latest result of cfg.TLS
}

// conn is one connection, and what the pool knows about it.
type conn struct {
	// Static after construction.
	client  client
	streams streams // nil without HTTP/2
	opened  time.Time
	epoch   int

	// Guarded by the mutex of the pool.
	calls     int           // that it has now
	served    int           // calls that it has had, including those
	idleSince time.Time     // valid without calls
	stated    time.Duration // in the header Keep-Alive of its latest response; otherwise 0
	renewing  bool          // its successor has been dialed
	retired   bool          // it gets no further calls
}

// client sends the requests of one connection.
type client interface {
	// check returns an error if a connection without a call has been closed, or has received bytes that the next call
	// would take for its response. It does not wait.
	check() error
	// post sends a request once. With last, it asks the server to close the connection afterwards.
	post(ctx context.Context, req Request, last bool) result
	close()
}

// streams are the places for the concurrent calls of a connection with HTTP/2. A call uses up its reservation.
type streams interface {
	Reserve() error
	Release()
}

// result is how a call has ended.
type result struct {
	response Response
	err      error         // why there is no response
	unsent   bool          // the backend has certainly not processed the request
	reusable bool          // a connection of HTTP/1.1 can have another call
	stated   time.Duration // in the header Keep-Alive; otherwise 0
}

// New returns a pool without connections.
func New(cfg Config) *Pool {
	p := &Pool{cfg: cfg, bodies: newBodyReader(cfg.MaxBody)}
	p.address, p.host = addressOf(cfg.URL)
	p.fast = cfg.URL.Scheme == "http" && rawio.Supported // fastClient checks its socket with rawio

	p.open, p.stopDials = context.WithCancel(context.Background()) //nolint:forbidigo // a dial can serve several calls
	return p
}

// Send sends a request at most once. Without a response, it returns an error, and whether the backend may have the
// request. Ending ctx ends the call at once.
func (p *Pool) Send(ctx context.Context, req Request) (_ Response, sent bool, _ error) {
	l := p.acquire(ctx)
	if l.err != nil {
		return Response{}, false, l.err
	}
	if req.Connected != nil {
		req.Connected.Store(true)
	}

	r := l.conn.client.post(ctx, req, l.last)
	p.release(l, r, ctx.Err() != nil)
	return r.response, !r.unsent, r.err
}

// Close ends the dials and the idle connections. The others end with their calls.
func (p *Pool) Close() {
	p.mu.Lock()
	defer p.unlock()

	p.stopDials()
	p.retireReady()
}

func (p *Pool) retireReady() {
	for _, c := range slices.Clone(p.ready) {
		p.retire(c)
	}
}

// retire gives a connection no further calls, and closes it unless it still has one.
func (p *Pool) retire(c *conn) {
	c.retired = true
	remove(&p.ready, c)
	if c.calls == 0 {
		p.ended = append(p.ended, c)
	}
}

// unlock releases mu, and then closes the connections that have ended meanwhile, because closing TLS can block.
func (p *Pool) unlock() {
	ended := p.ended
	p.ended = nil
	p.mu.Unlock()

	for _, c := range ended {
		c.client.close()
	}
}

// remove deletes an element from a list, and reports whether it was there.
func remove[T comparable](list *[]T, element T) bool {
	i := slices.Index(*list, element)
	if i >= 0 {
		*list = slices.Delete(*list, i, i+1)
	}
	return i >= 0
}
