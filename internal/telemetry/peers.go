package telemetry

import (
	"maps"
	"net"
	"strconv"
	"strings"
	"sync"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"
	semconv "go.opentelemetry.io/otel/semconv/v1.45.0"
)

// peerGrace is how long the series of a server outlast its last hold. It is longer than the pause of a pump.Link, which
// dials again after each failure.
const peerGrace = 2 * time.Second

// PeerMeterProvider returns the provider for metrics with the labels server.address and server.port. It forgets the
// series of a server shortly after the last [Telemetry.HoldPeer] for it was released.
func (t *Telemetry) PeerMeterProvider() metric.MeterProvider {
	if t.peers == nil {
		return t.meters
	}
	return groupProvider{t.meters, t.peers.group}
}

// HoldPeer keeps the series of the server at an address, which is host:port or a path. Call release once.
func (t *Telemetry) HoldPeer(address string) (release func()) {
	if t.peers == nil {
		return func() {}
	}

	t.peers.forgetReleased()
	t.peers.count(address, 1)
	return func() { t.peers.count(address, -1) }
}

// peers knows which servers a process still uses. A server that was never held stays, because nothing would report
// its end.
type peers struct {
	group *group

	mu        sync.Mutex // guards byAddress
	byAddress map[string]peer
}

type peer struct {
	holds   int
	changed time.Time
}

func (p peer) goneAt(now time.Time) bool { return p.holds == 0 && now.Sub(p.changed) >= peerGrace }

func newPeers(all *subjects) *peers {
	p := &peers{byAddress: map[string]peer{}}
	p.group = all.newGroup(serverOf, p.exists)
	return p
}

// serverOf returns the address in the labels of a call, or "" if it has none or stays within the process.
func serverOf(labels attribute.Set) string {
	host, _ := labels.Value(semconv.ServerAddressKey)
	port, hasPort := labels.Value(semconv.ServerPortKey)
	switch {
	case hasPort:
		return net.JoinHostPort(host.AsString(), strconv.FormatInt(port.AsInt64(), 10))
	case strings.ContainsAny(host.AsString(), "/@"): // a Unix socket
		return host.AsString()
	}
	return ""
}

func (p *peers) count(address string, change int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.byAddress[address] = peer{p.byAddress[address].holds + change, time.Now()}
}

func (p *peers) exists(address string) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	found, wasHeld := p.byAddress[address]
	return !wasHeld || !found.goneAt(time.Now())
}

// forgetReleased removes the servers that have gone. Their series go first, or they would stay for ever.
func (p *peers) forgetReleased() {
	now := time.Now()
	swept := p.group.sweepIfDue()
	if !swept {
		return
	}

	p.mu.Lock()
	defer p.mu.Unlock()
	maps.DeleteFunc(p.byAddress, func(_ string, found peer) bool { return found.goneAt(now) })
}
