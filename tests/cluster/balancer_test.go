package cluster

import (
	"bufio"
	"context"
	"net"
	"strconv"
	"strings"
	"sync"
	"time"
)

// balancer is a load balancer. Like HAProxy, it reads the agent port of each edge every
// second, and distributes connections by smooth weighted round robin.
type balancer struct {
	fleet *fleet
	stop  context.CancelFunc
	done  chan struct{}

	mu      sync.Mutex // guards the fields below
	servers map[string]*server
	forgets bool
}

// server is the state of one edge in the load balancer.
type server struct {
	address string
	weight  float64
	drain   bool
	up      bool
	credit  float64
}

const balancerHost = "10.8.0.1"

// balance starts a load balancer for all edges of the fleet, including later ones.
func (c *fleet) balance() *balancer {
	ctx, stop := context.WithCancel(context.Background())
	b := &balancer{fleet: c, stop: stop, done: make(chan struct{}), servers: map[string]*server{}}
	go b.run(ctx)
	return b
}

func (b *balancer) end() {
	b.stop()
	<-b.done
}

func (b *balancer) run(ctx context.Context) {
	defer close(b.done)
	tick := time.NewTicker(time.Second)
	defer tick.Stop()
	for {
		for _, e := range b.fleet.listed() {
			b.poll(ctx, e)
		}
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
	}
}

// poll reads the agent port of one edge. An edge that does not respond is down.
func (b *balancer) poll(ctx context.Context, e *edgeNode) {
	words := b.agentCheck(ctx, e)
	b.mu.Lock()
	defer b.mu.Unlock()
	s := b.servers[e.clients]
	if s == nil {
		s = &server{address: e.clients, weight: 100}
		b.servers[e.clients] = s
	}
	s.up = words != nil
	before := s.weight
	for _, word := range words {
		switch percent, isWeight := strings.CutSuffix(word, "%"); {
		case word == "drain":
			s.drain = true
		case word == "ready":
			s.drain = false
		case isWeight:
			s.weight, _ = strconv.ParseFloat(percent, 64)
		}
	}

	if b.forgets && s.weight != before {
		for _, other := range b.servers {
			other.credit = 0
		}
	}
}

func (b *balancer) agentCheck(ctx context.Context, e *edgeNode) []string {
	ctx, cancel := context.WithTimeout(ctx, 500*time.Millisecond)
	defer cancel()
	conn, err := b.fleet.network.dial(ctx, balancerHost, e.agent)
	if err != nil {
		return nil
	}
	defer conn.Close()
	stop := context.AfterFunc(ctx, func() { conn.Close() })
	defer stop()
	line, err := bufio.NewReader(conn).ReadString('\n')
	if err != nil {
		return nil
	}
	return strings.Fields(line)
}

// forgetOnChanges lets each new weight start a new round. Otherwise an edge that was next in line gets one more
// connection, whatever its weight.
func (b *balancer) forgetOnChanges() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.forgets = true
}

// pick selects an edge for a new connection. It returns "" if there is none.
func (b *balancer) pick() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	var next *server
	sum := 0.0
	for _, e := range b.fleet.listed() {
		s := b.servers[e.clients]
		if s == nil || !s.up || s.drain {
			continue
		}
		sum += s.weight
		s.credit += s.weight
		if next == nil || s.credit > next.credit {
			next = s
		}
	}
	if next == nil {
		return ""
	}
	next.credit -= sum
	return next.address
}

// dial opens a connection through the load balancer. If an edge refuses it, the load
// balancer tries another one, like HAProxy with "option redispatch".
func (b *balancer) dial(ctx context.Context, from string) (conn net.Conn, edge string, err error) {
	err = errRefused
	for range 3 {
		if edge = b.pick(); edge == "" {
			continue
		}
		if conn, err = b.fleet.network.dial(ctx, from, edge); err == nil {
			return conn, edge, nil
		}
	}
	return nil, "", err
}
