package handlers

import "sync"

// Finish rejects further calls with UNAVAILABLE. It returns when the calls in flight have a
// response or have timed out, and their broadcasts have an outcome. It may be called repeatedly.
func (p *Proxy) Finish() {
	p.calls.mu.Lock()
	if !p.calls.refusing {
		close(p.calls.stopping)
	}
	p.calls.refusing = true
	p.calls.mu.Unlock()
	p.calls.running.Wait()
}

// Stopping implements [callstream.Handler].
func (p *Proxy) Stopping() <-chan struct{} { return p.calls.stopping }

// gate counts the calls in flight.
type gate struct {
	mu       sync.Mutex // guards refusing, and orders Add before Wait
	refusing bool
	stopping chan struct{} // is closed when refusing is set
	running  sync.WaitGroup
}

// enter begins a call. If it returns true, the caller must call leave after the call.
func (g *gate) enter() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if !g.refusing {
		g.running.Add(1)
	}
	return !g.refusing
}

func (g *gate) leave() { g.running.Done() }
