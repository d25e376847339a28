package handlers

import (
	"sync"
	"sync/atomic"
)

// Finish rejects further calls with UNAVAILABLE. It returns when the calls in flight have a
// response or have timed out, and their broadcasts have an outcome. It awaits no late response. It may be
// called repeatedly.
func (p *Proxy) Finish() {
	p.gate.mu.Lock()
	if !p.gate.refusing {
		close(p.gate.stopping)
	}
	p.gate.refusing = true
	p.gate.mu.Unlock()

	p.gate.running.Wait()
}

// Busy reports whether a call is in flight that has not timed out.
func (p *Proxy) Busy() bool { return p.gate.count.Load() > p.gate.late.Load() }

// Ended returns the number of calls that have ended.
func (p *Proxy) Ended() uint64 { return p.gate.ended.Load() }

// Any reports whether a handler can be called, also one that a reload has just removed.
func (r *Routes) Any() bool { return len(r.uses) > 0 || len(r.replaced) > 0 }

// Stopping implements [callstream.Handler].
func (p *Proxy) Stopping() <-chan struct{} { return p.gate.stopping }

// gate counts the calls in flight, so that a stopping router can wait for them and their broadcasts. It admits calls
// until [Proxy.Finish], and refuses all calls from then on.
type gate struct {
	mu       sync.Mutex // guards refusing, and orders Add before Wait
	refusing bool
	stopping chan struct{} // is closed when refusing is set
	running  sync.WaitGroup
	count    atomic.Int64  // the calls in running, whose number a WaitGroup does not reveal
	late     atomic.Int64  // of these, the ones for which nobody waits any more
	ended    atomic.Uint64 // the calls that have left
}

// enter begins a call. If it returns true, the caller must call leave after the call.
func (g *gate) enter() bool {
	g.mu.Lock()
	defer g.mu.Unlock()

	if !g.refusing {
		g.running.Add(1)
		g.count.Add(1)
	}
	return !g.refusing
}

func (g *gate) stopped() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.refusing
}

func (g *gate) leave() {
	g.count.Add(-1)
	g.ended.Add(1)
	g.running.Done()
}
