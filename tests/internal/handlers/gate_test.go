//go:build e2e

package handlers

import (
	"cmp"
	"net"
	"slices"
	"sync"
	"testing"
	"time"
)

// gate is a TCP proxy that records its connections. Its target can change, which leaves the open ones alone.
type gate struct {
	address string

	mu       sync.Mutex // guards the fields below
	target   string
	passages []passage
}

// passage is one connection through a gate. A time is zero until its event has happened.
type passage struct {
	opened, closed time.Time
	sent           []time.Time // of each read from the router
}

func newGate(t *testing.T, target string) *gate {
	g := &gate{target: target}
	g.address = listen(t, g.pass)
	return g
}

func (g *gate) locked(f func()) {
	g.mu.Lock()
	defer g.mu.Unlock()
	f()
}

func (g *gate) turnTo(target string) { g.locked(func() { g.target = target }) }

func (g *gate) pass(near *net.TCPConn) {
	var n int
	var target string
	g.locked(func() {
		n, target = len(g.passages), g.target
		g.passages = append(g.passages, passage{opened: time.Now()})
	})
	defer g.locked(func() { g.passages[n].closed = time.Now() })

	far, err := net.Dial("tcp", target)
	if err != nil {
		return
	}
	defer far.Close()
	go func() {
		near.ReadFrom(far)
		near.CloseWrite()
	}()

	for data := make([]byte, 4096); ; {
		size, err := near.Read(data)
		if err != nil {
			return
		}
		g.locked(func() { g.passages[n].sent = append(g.passages[n].sent, time.Now()) })
		far.Write(data[:size])
	}
}

func (g *gate) history() (all []passage) {
	g.locked(func() { all = slices.Clone(g.passages) })
	return all
}

// silence returns for how long a connection was open before its first bytes.
func (p passage) silence() time.Duration {
	if len(p.sent) > 0 {
		return p.sent[0].Sub(p.opened)
	}
	return p.lifetime()
}

func (p passage) lifetime() time.Duration { return cmp.Or(p.closed, time.Now()).Sub(p.opened) }
