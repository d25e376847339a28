package cluster

import (
	"cmp"
	"context"
	"errors"
	"math/rand/v2"
	"net"
	"slices"
	"strconv"
	"sync"
	"time"

	"google.golang.org/grpc/test/bufconn"

	"github.com/skein-mesh/skein/internal/cluster/clustertest"
)

// network connects hosts by streams in memory. Each stream has its own latency. Cutting
// two hosts stops all data between them, like a network partition: the streams stay open
// until one side detects a timeout. Killing a host breaks its streams immediately.
type network struct {
	ended   chan struct{} // closed by end
	traffic meter
	nearby  bool // no stream is slow, as within one site; set it before the first one

	mu        sync.Mutex // guards the fields below
	random    *rand.Rand
	listeners map[string]*listener
	conns     map[*conn]struct{}
	cuts      map[[2]string]bool
	changed   chan struct{} // closed when cuts change, and replaced
	ports     int
	names     map[string][]string // the addresses of DNS names
	unplugged map[string]bool
	refusing  map[[2]string]bool
	capacity  map[[2]string]int       // by sender and receiver
	behind    map[string][2]time.Time // see fallBehind
	slowUntil map[string]time.Time
	latencies map[string]time.Duration // see fixLatency
}

// everyHost can be the second host of a cut or reset.
const everyHost = "*"

func newNetwork(seed uint64) *network {
	return &network{
		ended: make(chan struct{}), random: rand.New(rand.NewPCG(seed, 1)),
		listeners: map[string]*listener{}, conns: map[*conn]struct{}{},
		cuts: map[[2]string]bool{}, refusing: map[[2]string]bool{}, changed: make(chan struct{}), ports: 40000,
		names: map[string][]string{}, unplugged: map[string]bool{}, capacity: map[[2]string]int{},
		behind: map[string][2]time.Time{}, slowUntil: map[string]time.Time{}, latencies: map[string]time.Duration{},
	}
}

// listener accepts connections to one address.
type listener struct {
	network *network
	address string
	pending chan net.Conn
	once    sync.Once
	closed  chan struct{}
}

func (n *network) listen(address string) *listener {
	l := &listener{network: n, address: address, pending: make(chan net.Conn), closed: make(chan struct{})}
	n.mu.Lock()
	defer n.mu.Unlock()
	n.listeners[address] = l
	return l
}

func (l *listener) Accept() (net.Conn, error) {
	select {
	case c := <-l.pending:
		return c, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

func (l *listener) Close() error {
	l.once.Do(func() {
		close(l.closed)
		l.network.mu.Lock()
		defer l.network.mu.Unlock()
		if l.network.listeners[l.address] == l {
			delete(l.network.listeners, l.address)
		}
	})
	return nil
}

func (l *listener) Addr() net.Addr { return addr(l.address) }

type addr string

func (addr) Network() string  { return "tcp" }
func (a addr) String() string { return string(a) }

var errRefused = errors.New("connection refused")

// dial opens a stream from a host to an address. If the hosts are cut, it waits, like a
// TCP handshake whose packets are lost. A name leads to any one of its addresses, like a load
// balancer without health checks.
func (n *network) dial(ctx context.Context, from, address string) (net.Conn, error) {
	address = n.resolve(address)[0]
	host, _, err := net.SplitHostPort(address)
	if err != nil {
		return nil, err
	}
	if !n.flows(ctx.Done(), from, host) {
		return nil, cmp.Or(ctx.Err(), errRefused) // a killed process can outlive the network
	}
	n.mu.Lock()
	l, unplugged := n.listeners[address], n.unplugged[from] || n.unplugged[host] || n.refusing[pair(from, host)]
	n.mu.Unlock()
	if l == nil || unplugged {
		return nil, errRefused
	}
	near, far, err := n.pipe(ctx, from, l)
	if err != nil {
		return nil, err
	}
	select {
	case l.pending <- far:
		return near, nil
	case <-l.closed:
		err = errRefused
	case <-ctx.Done():
		err = ctx.Err()
	}
	near.abort()
	far.abort()
	return nil, err
}

// from returns a function that opens streams from a host.
func (n *network) from(host string) func(context.Context, string) (net.Conn, error) {
	return func(ctx context.Context, address string) (net.Conn, error) { return n.dial(ctx, host, address) }
}

// pipe returns the two ends of a stream.
func (n *network) pipe(ctx context.Context, from string, l *listener) (near, far *conn, err error) {
	host, _, _ := net.SplitHostPort(l.address)
	buffer := bufconn.Listen(64 << 10)
	defer buffer.Close()
	accepted := make(chan net.Conn, 1)
	go func() {
		c, _ := buffer.Accept()
		accepted <- c
	}()
	a, err := buffer.DialContext(ctx)
	if err != nil {
		buffer.Close()
		<-accepted
		return nil, nil, err
	}
	b := <-accepted
	n.mu.Lock()
	defer n.mu.Unlock()
	n.ports++
	local := addr(net.JoinHostPort(from, strconv.Itoa(n.ports)))
	near = newConn(n, a, [2]string{from, host}, [2]addr{local, addr(l.address)})
	far = newConn(n, b, [2]string{host, from}, [2]addr{addr(l.address), local})
	if latency, fixed := n.latencies[l.address]; fixed {
		near.latency, far.latency = latency, latency
	}
	n.conns[near], n.conns[far] = struct{}{}, struct{}{}
	return near, far, nil
}

// latency returns the latency of a new stream. Most streams are fast, and some are slow.
func (n *network) latency() time.Duration {
	if !n.nearby && n.random.IntN(3) == 0 {
		return time.Duration(n.random.IntN(40)) * time.Millisecond
	}
	return time.Duration(n.random.IntN(2000)) * time.Microsecond
}

// fixLatency sets the latency of new streams to an address, in each direction. The seed alone does not determine it,
// because streams draw their latencies in the order in which their goroutines run.
func (n *network) fixLatency(address string, latency time.Duration) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.latencies[address] = latency
}

func (n *network) jitter() time.Duration {
	n.mu.Lock()
	defer n.mu.Unlock()
	return time.Duration(n.random.IntN(500)) * time.Microsecond
}

// limit sets the bytes per second of each stream from one host to another; 0 removes the limit.
func (n *network) limit(from, to string, capacity int) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.capacity[[2]string{from, to}] = capacity
}

func (n *network) transferTime(from, to string, bytes int) time.Duration {
	n.mu.Lock()
	defer n.mu.Unlock()
	if capacity := n.capacity[[2]string{from, to}]; capacity > 0 {
		return min(time.Duration(bytes)*time.Second/time.Duration(capacity), 5*time.Second) // then the stream has timed out
	}
	return 0
}

// end cancels all operations that wait because of a cut.
func (n *network) end() { close(n.ended) }

// flows waits until two hosts are connected. It returns false if given is closed first.
func (n *network) flows(given <-chan struct{}, a, b string) bool {
	for {
		n.mu.Lock()
		cut, changed := n.cuts[pair(a, b)] || n.cuts[pair(a, everyHost)] || n.cuts[pair(b, everyHost)], n.changed
		n.mu.Unlock()
		if !cut {
			return true
		}
		select {
		case <-changed:
		case <-given:
			return false
		case <-n.ended:
			return false
		}
	}
}

func (n *network) isCut(a, b string) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.cuts[pair(a, b)]
}

func pair(a, b string) [2]string { return [2]string{min(a, b), max(a, b)} }

func (n *network) cut(a, b string, yes bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.cuts[pair(a, b)] = yes
	close(n.changed)
	n.changed = make(chan struct{})
}

// refusePair refuses new streams between two hosts, like a firewall that rejects packets, or accepts them again.
func (n *network) refusePair(a, b string, yes bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.refusing[pair(a, b)] = yes
}

// unplug breaks the streams of a host and refuses new ones, or accepts them again.
func (n *network) unplug(host string, yes bool) {
	n.mu.Lock()
	n.unplugged[host] = yes
	n.mu.Unlock()
	if yes {
		n.reset(host, everyHost)
	}
}

// writes returns the number of writes to each open stream.
func (n *network) writes() map[string]int {
	n.mu.Lock()
	defer n.mu.Unlock()
	all := map[string]int{}
	for c := range n.conns {
		all[string(c.local+" to "+c.remote)] = int(c.writes.Load())
	}
	return all
}

// kill ends every stream and listener of a host.
func (n *network) kill(host string) {
	n.mu.Lock()
	var ends []func()
	for c := range n.conns {
		if c.from == host || c.to == host {
			ends = append(ends, c.abort)
		}
	}
	for address, l := range n.listeners {
		if h, _, _ := net.SplitHostPort(address); h == host {
			ends = append(ends, func() { _ = l.Close() })
		}
	}
	n.mu.Unlock()
	for _, end := range ends {
		end()
	}
}

// partition disconnects some routers from the remaining ones, or connects them again.
func (c *fleet) partition(minority []*routerNode, yes bool) {
	for _, a := range minority {
		for _, b := range c.routers {
			if slices.Contains(minority, b) {
				continue
			}
			c.network.cut(a.host, b.host, yes)
			c.cutGossip(a.gossip, b.gossip, yes)
		}
	}
}

func (c *fleet) cutGossip(a, b *clustertest.Transport, yes bool) {
	change := c.gossip.Heal
	if yes {
		change = c.gossip.Cut
	}
	change([]*clustertest.Transport{a}, []*clustertest.Transport{b})
}
