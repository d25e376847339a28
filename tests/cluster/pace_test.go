package cluster

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"math/rand/v2"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/skein-mesh/skein/internal/namespace"
	"github.com/skein-mesh/skein/pkg/wsframe"
	handlerv1 "github.com/skein-mesh/skein/proto/gen/skein/handler/v1"
	"github.com/skein-mesh/skein/services/edge"
	"github.com/skein-mesh/skein/services/router"
)

// smallApp is a handler with few workers, which also serve its pages.
type smallApp struct {
	handlerv1.UnimplementedChannelHandlerServer

	workers chan struct{}
	each    atomic.Int64 // duration of a call
}

func (a *smallApp) work() {
	a.workers <- struct{}{}
	time.Sleep(time.Duration(a.each.Load())) // virtual time
	<-a.workers
}

func (a *smallApp) Connect(context.Context, *handlerv1.ConnectRequest) (*handlerv1.ConnectResponse, error) {
	a.work()
	return &handlerv1.ConnectResponse{}, nil
}

func (a *smallApp) Join(context.Context, *handlerv1.JoinRequest) (*handlerv1.JoinResponse, error) {
	a.work()
	return &handlerv1.JoinResponse{}, nil
}

const deskChannels = 5

// desks are clients with several channels, which return after a random delay of up to a second.
type desks struct {
	balancer *balancer

	mu     sync.Mutex     // guards the fields below
	joined int            // clients that have all their channels
	edges  map[int]string // the address of each client's last edge
	away   []time.Duration
}

// desk is the state of one of these clients.
type desk struct {
	missing int       // channels
	left    time.Time // when the first of them ended; zero before the first visit
}

func (all *desks) change(d *desk, missing int) {
	all.mu.Lock()
	defer all.mu.Unlock()
	switch {
	case d.missing == 0 && missing > 0:
		all.joined, d.left = all.joined-1, time.Now()
	case d.missing > 0 && missing == 0:
		all.joined++
		if !d.left.IsZero() {
			all.away = append(all.away, time.Since(d.left))
		}
	}
	d.missing = missing
}

func (all *desks) state() (joined int, away []time.Duration) {
	all.mu.Lock()
	defer all.mu.Unlock()
	return all.joined, slices.Clone(all.away)
}

func (all *desks) arrive(i int, edge string) {
	all.mu.Lock()
	defer all.mu.Unlock()
	all.edges[i] = edge
}

// at counts the clients of an edge. The edges need not be even, because a refused client returns to the next one.
func (all *desks) at(e *edgeNode) (clients int) {
	all.mu.Lock()
	defer all.mu.Unlock()
	for _, edge := range all.edges {
		if edge == e.clients {
			clients++
		}
	}
	return clients
}

func (all *desks) roam(ctx context.Context, i int) {
	d, random := &desk{missing: deskChannels}, rand.New(rand.NewPCG(uint64(i), 1))
	for ctx.Err() == nil {
		time.Sleep(time.Duration(random.Int64N(int64(time.Second)))) // virtual time
		conn, edge, err := all.balancer.dial(ctx, fmt.Sprintf("10.9.%d.%d", i/200, i%200))
		if err != nil {
			continue
		}
		all.arrive(i, edge)
		stop := context.AfterFunc(ctx, func() { conn.Close() })
		if read, err := upgrade(conn); err == nil {
			all.stay(d, i, conn, read)
		}
		stop()
		conn.Close()
		all.change(d, deskChannels)
	}
}

func (all *desks) stay(d *desk, i int, conn net.Conn, read *bufio.Reader) {
	write := func(op wsframe.Opcode, payload []byte) {
		conn.Write(wsframe.AppendClient(nil, op, true, [4]byte{1, 2, 3, 4}, payload))
	}
	join := func(topic []byte) { write(wsframe.Text, fmt.Appendf(nil, `["1","1",%s,"phx_join",{}]`, topic)) }
	for n := range deskChannels {
		join(fmt.Appendf(nil, `"desk:%d:%d"`, i, n))
	}
	for {
		op, frame, err := readFrame(read)
		switch {
		case err != nil:
			return
		case op == wsframe.Close:
			write(op, frame)
			return
		case op == wsframe.Ping:
			write(wsframe.Pong, frame)
		case bytes.Contains(frame, []byte(`"status":"ok"`)):
			all.change(d, d.missing-1)
		case bytes.Contains(frame, []byte(`"phx_error"`)):
			all.change(d, d.missing+1)
			fallthrough
		case bytes.Contains(frame, []byte(`"status":"error"`)):
			time.AfterFunc(time.Second, func() { join(bytes.Split(frame, []byte(","))[2]) })
		}
	}
}

func deskNamespaces(join namespace.Join) []namespace.Namespace {
	n := namespace.Namespace{Topics: "desk:*", Join: join, Push: namespace.PushRelay}
	if join == namespace.JoinHandler {
		n.Handler = handlerAddress
	}
	n.SetDefaults()
	return []namespace.Namespace{n}
}

// prelude describes an application before the moves.
type prelude struct {
	latency time.Duration // between it and the routers; 0 for a random one
	call    time.Duration
	arrival time.Duration // between two clients
}

var (
	fast        = prelude{call: time.Millisecond}
	nearAndFast = prelude{latency: time.Millisecond, call: time.Millisecond}
	farAndSlow  = prelude{latency: 20 * time.Millisecond, call: 50 * time.Millisecond, arrival: 100 * time.Millisecond}
)

// deskEvent is a planned change. It returns the least number of clients that must move.
type deskEvent func(*fleet, *desks) (moved int)

// An application has 8 workers and needs 50 ms for a call, so it admits about twenty clients a second.
func TestPlannedMovesFollowTheHandler(t *testing.T) {
	stop := func(n int) deskEvent {
		return func(c *fleet, all *desks) (moved int) {
			for _, e := range c.edges[:n] {
				moved += all.at(e)
				e.cancel()
			}
			return moved
		}
	}
	addEdge := func(c *fleet, _ *desks) int {
		c.addEdge("e2")
		return 190
	}
	reload := func(c *fleet, all *desks) int {
		joined, _ := all.state()
		cfg := edge.Default()
		c.size.tuneEdge(&cfg)
		cfg.Namespaces = deskNamespaces(namespace.JoinHandler)
		for _, e := range c.edges {
			if err := e.Reload(c.t.Context(), cfg); err != nil {
				c.t.Fatal(err)
			}
		}
		return joined
	}
	for name, tc := range map[string]struct {
		size    size
		clients int
		join    namespace.Join // at the edges before the event
		event   deskEvent
		before  prelude
	}{
		"a drain":                       {size{edges: 2, routers: 1}, 400, namespace.JoinHandler, stop(1), fast},
		"three drains, three routers":   {size{edges: 4, routers: 3}, 280, namespace.JoinHandler, stop(3), fast},
		"joins get a handler by reload": {size{edges: 2, routers: 2}, 240, namespace.JoinOpen, reload, fast},
		"a new edge": {
			size{edges: 1, routers: 1, presence: 1}, 400, namespace.JoinHandler, addEdge, nearAndFast,
		},
		"a new edge, a distant application": {
			size{edges: 1, routers: 1, presence: 1}, 400, namespace.JoinHandler, addEdge, farAndSlow,
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := tc.size
			s.more, s.delay, s.planning = deskNamespaces(namespace.JoinHandler), 3*time.Second, quick()
			s.planning.MoveSpread = time.Second
			s.tune = func(cfg *router.Config) {
				cfg.ConnectHandler, cfg.HandlerCalls = handlerAddress, (8+s.routers-1)/s.routers
			}
			s.tuneEdge = func(cfg *edge.Config) {
				cfg.Connect, cfg.ConnectHandler, cfg.Namespaces = edge.ConnectHandler, handlerAddress, deskNamespaces(tc.join)
				cfg.IdleTimeout = time.Hour
			}
			run(t, s, func(c *fleet) { moveDesks(c, tc.before, tc.clients, tc.event) })
		})
	}
}

func moveDesks(c *fleet, before prelude, clients int, event deskEvent) {
	app := &smallApp{workers: make(chan struct{}, 8)}
	app.each.Store(int64(before.call))
	if before.latency > 0 {
		c.network.fixLatency(handlerAddress, before.latency)
	}
	defer c.network.serveHandler(app)()
	all := &desks{balancer: c.balance(), edges: map[int]string{}}
	defer all.balancer.end()
	time.Sleep(5 * time.Second) // virtual time: routers connect to the handler
	ctx, cancel := context.WithCancel(c.t.Context())
	var running sync.WaitGroup
	defer running.Wait()
	defer cancel()
	for i := range clients {
		running.Go(func() { all.roam(ctx, i) })
		time.Sleep(before.arrival) // virtual time
	}
	eventually(c.t, time.Minute, "all clients have joined", func() bool { n, _ := all.state(); return n == clients })
	time.Sleep(5 * time.Second) // virtual time
	app.each.Store(int64(50 * time.Millisecond))

	began, slowest := time.Now(), time.Duration(0)
	moved := event(c, all)
	var away []time.Duration
	eventually(c.t, time.Minute, "the moved clients are back", func() bool {
		page := time.Now()
		app.work()
		slowest = max(slowest, time.Since(page))
		time.Sleep(200 * time.Millisecond) // virtual time
		var joined int
		joined, away = all.state()
		return joined == clients && len(away) >= moved
	})
	slices.Sort(away)
	p99 := away[len(away)*99/100]
	c.t.Logf("%d moves in %s; away: median %s, p99 %s; slowest page %s", len(away), time.Since(began), away[len(away)/2], p99, slowest)
	if p99 > 5*time.Second || slowest > time.Second {
		c.t.Error("clients were away for too long, or pages were slow")
	}
}
