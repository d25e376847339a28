// Package pool has the connections of a router to one HTTP handler.
//
// A request that crosses the close of its connection fails, and nothing shows whether it was processed. The pool never
// sends a request twice, so it gives a call an open connection only if it knows that the backend will still keep it.
// Within that rule, it spares calls the handshakes: after a pause, and when it replaces a connection of HTTP/2.
//
// take.go gives calls their connections, and idle.go looks after those without a call. keepalive.go decides how long
// they may be idle, from the evidence that witness.go collects, and renewal.go replaces them.
// See docs/decisions/0055-warm-connections.md.
package pool

import (
	"context"
	"crypto/tls"
	"errors"
	"net/http"
	"net/url"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/skein-mesh/skein/internal/descriptors"
	"github.com/skein-mesh/skein/internal/rawio"
	"github.com/skein-mesh/skein/services/router/internal/handlers/http1"
)

// Config configures the connections to one backend.
type Config struct {
	URL     *url.URL
	Dial    rawio.DialFunc     // opens the connections of calls; nil for TCP
	TLS     func() *tls.Config // returns a new value with the current certificates; nil trusts those of the system
	Calls   func() int         // returns the maximum number of concurrent calls, or 0 for no limit
	Spare   func() int         // returns how many further connections Dial could open; nil for no limit
	MaxHead int64              // bytes of a response before its body
}

// Pool has the connections to one backend. All methods may be called concurrently.
//
// An open connection is in ready or a witness of proof, unless a call has it for itself.
type Pool struct {
	// Static after construction.
	cfg    Config
	direct bool // package http1 sends the requests of HTTP/1.1, instead of net/http

	mu      sync.Mutex // guards the fields below, and those of the connections and the calls
	ready   []*conn    // can take a call, and the last one is preferred; with HTTP/2, they may have calls already
	waiting []*waiter  // the oldest first
	dialing []*waiter  // whose dials run, even if they no longer wait
	active  int        // calls that have a connection, and are not detached
	ended   []*conn    // unlock closes them

	answered    int // open connections that have had a response
	proof       proof
	traffic     traffic
	trims       trims
	multiplexed bool        // the backend has chosen HTTP/2 for the latest connection
	epoch       int         // connections of an earlier one are in doubt
	trusted     *tls.Config // the latest result of cfg.TLS
	scarce      bool        // the latest check has found few spare descriptors, so only calls may have one
	closed      bool
}

// New returns a pool without connections.
func New(cfg Config) *Pool { return &Pool{cfg: cfg, direct: http1.Supported} }

// Call is one request. Its methods may be called while [Pool.Send] runs.
type Call struct {
	connected atomic.Bool
	pool      *Pool // set before connected

	// Guarded by the mutex of the pool.
	conn    *conn
	began   time.Time   // when it got the connection
	reused  bool        // the connection was not opened for this call
	alone   bool        // the connection ends with this call
	counted bool        // in [Pool.active]
	stall   *time.Timer // runs while it is unanswered on a new or warm connection; otherwise nil
}

// Connected reports whether the call has a connection, so that the backend may have its request.
func (call *Call) Connected() bool { return call.connected.Load() }

// Detach keeps a connected call from counting against [Config.Calls]. Its connection may be the reason why it is
// late, so that gets no further calls.
func (call *Call) Detach() {
	if !call.Connected() {
		return
	}

	p := call.pool
	p.mu.Lock()
	defer p.unlock()
	if call.counted {
		p.retire(call.conn, time.Now())
		p.uncount(call)
	}
}

// result is how a call has ended.
type result struct {
	outcome http1.Outcome
	header  http.Header // of the response; nil without one
	closes  bool        // the response has announced the end of its connection
	failed  bool        // the backend is the reason why there is no response
	stale   bool        // the connection had ended before the call
}

// Send sends a request at most once, and passes its response to read. Without a response, it returns an error and
// whether the backend may have the request.
func (p *Pool) Send(
	ctx context.Context, call *Call, req http1.Request, read func(*http.Response),
) (sent bool, _ error) {
	call.pool = p
	if err := p.acquire(ctx, call); err != nil {
		return false, err
	}
	call.connected.Store(true)

	var r result
	var err error
	req.Close = call.alone
	r.outcome, err = call.conn.post(ctx, req, func(resp *http.Response) {
		r.header, r.closes = resp.Header, resp.Close
		read(resp)
	})

	r.failed = blamesBackend(ctx, err)
	p.release(call, r)
	return r.outcome != http1.Unsent, err
}

// blamesBackend reports whether a call has failed for another reason than its own end, or a lack of descriptors.
func blamesBackend(ctx context.Context, err error) bool {
	return err != nil && ctx.Err() == nil && !errors.Is(err, descriptors.ErrLimit)
}

// Close ends the connections and the dials that no call needs. The others end with their calls.
func (p *Pool) Close() {
	p.mu.Lock()
	defer p.unlock()

	p.closed = true
	for _, w := range p.dialing {
		if !slices.Contains(p.waiting, w) {
			w.stopDial()
		}
	}

	now := time.Now()
	for _, c := range slices.Concat(p.ready, p.proof.witnesses()) {
		p.retire(c, now)
	}
}

// unlock releases mu, and then closes the connections that have ended meanwhile.
func (p *Pool) unlock() {
	ended := p.ended
	p.ended = nil
	p.mu.Unlock()

	for _, c := range ended {
		c.close()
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
