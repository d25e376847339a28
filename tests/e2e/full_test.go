//go:build e2e

package e2e

import (
	"context"
	"fmt"
	"io"
	"net"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/skein-mesh/skein/tests/process"
	"github.com/skein-mesh/skein/tests/wsclient"
)

// size is the size of the fleet of [TestFullEdges].
type size struct{ edges, descriptors, clients int }

// fullFleet returns the size from the variable SKEIN_FULL, or a small default.
// SKEIN_FULL="8 2000 12000" is the fleet of tests/bench/README.md.
func fullFleet(t *testing.T) size {
	t.Helper()
	s := size{edges: 3, descriptors: 300, clients: 420}
	if text := os.Getenv("SKEIN_FULL"); text != "" {
		if _, err := fmt.Sscan(text, &s.edges, &s.descriptors, &s.clients); err != nil {
			t.Fatalf("SKEIN_FULL=%q: %v", text, err)
		}
	}
	return s
}

// When an edge of a fleet is killed, its clients reconnect to the edges with room. An
// edge without room rejects them immediately, keeps its clients, which miss no
// message, and stays healthy.
func TestFullEdges(t *testing.T) {
	t.Parallel()
	s := fullFleet(t)
	f := plan{routers: 1, edges: s.edges, open: true, descriptors: s.descriptors, edgeFlags: []string{"--idle-timeout", "1h"}}.start(t)
	c := newClientGroup(t, f.edges, s.clients)
	c.await(t, s.clients)
	traffic := startTraffic(t, &fleet{routers: f.routers, edges: f.edges[1:]})

	victim := f.edges[0]
	victim.Kill(t)
	killed := time.Now()
	process.Eventually(t, time.Minute, "its clients have noticed", func() bool { return c.atFirstEdge.Load() == 0 })
	c.await(t, s.clients)
	t.Logf("%d edges of %d descriptors, %d clients: all joined again %s after an edge was killed; %s",
		s.edges, s.descriptors, s.clients, time.Since(killed).Round(time.Millisecond), c.rejections())

	room := (s.edges - 1) * s.descriptors
	more := newClientGroup(t, f.edges, room-s.clients) // some descriptors are not for clients
	process.Eventually(t, time.Minute, "every edge is full", func() bool {
		for _, e := range f.edges[1:] {
			if _, ready := get(t, "http://"+e.Admin+"/readyz"); ready {
				return false
			}
		}
		return true
	})
	for _, e := range f.edges[1:] {
		if body, healthy := get(t, "http://"+e.Admin+"/healthz"); !healthy {
			t.Errorf("%s: /healthz returns %q", e.ID, body)
		}
		if line := agentLine(t, e.agent); !strings.Contains(line, "drain") {
			t.Errorf("%s: load balancers read %q", e.ID, line)
		}
	}
	if n := c.joined(); n != s.clients {
		t.Errorf("%d of %d clients are still joined at full edges", n, s.clients)
	}
	t.Logf("%d more clients, %d joined; %s", room-s.clients, more.joined(), more.rejections())
	for _, clientGroup := range []*clientGroup{c, more} {
		if slowest := clientGroup.slowestRejection(); slowest > 5*time.Second { // one second, on a machine that is not busy
			t.Errorf("a client waited %s to learn that it was rejected", slowest)
		}
	}

	if r := traffic.Finish(t); !r.OK || r.Reconnects > 0 {
		t.Errorf("clients of full edges: %s; %d reconnects", r.Summary, r.Reconnects)
	}

	victim.Start(t)
	more.await(t, room-s.clients)
}

func agentLine(t *testing.T, address string) string {
	t.Helper()
	conn, err := new(net.Dialer).DialContext(t.Context(), "tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	line, err := io.ReadAll(conn)
	if err != nil {
		t.Fatal(err)
	}
	return string(line)
}

// clientGroup is a group of clients that reconnect like phoenix.js. After a failure, a
// client tries the next edge. All methods may be called concurrently.
type clientGroup struct {
	edges   []*edge
	running sync.WaitGroup

	atFirstEdge atomic.Int64 // open sockets

	// mu guards the fields below.
	mu      sync.Mutex
	members int
	failed  map[string]int // number of failed connects by reason
	slowest time.Duration  // longest time until a client was rejected
}

// newClientGroup starts n clients. They end with the test.
func newClientGroup(t *testing.T, edges []*edge, n int) *clientGroup {
	t.Helper()
	c := &clientGroup{edges: edges, failed: map[string]int{}}
	ctx, stop := context.WithCancel(context.WithoutCancel(t.Context()))
	t.Cleanup(func() {
		stop()
		c.running.Wait()
	})
	pace := time.NewTicker(time.Millisecond)
	defer pace.Stop()
	for i := range n {
		c.running.Go(func() { c.live(ctx, i) })
		<-pace.C
	}
	return c
}

// live keeps one client connected until ctx ends.
func (c *clientGroup) live(ctx context.Context, at int) {
	after := []int{10, 50, 100, 150, 200, 250, 500, 1000, 2000, 5000} // milliseconds, the table of phoenix.js
	for tries := 0; ctx.Err() == nil; {
		begin := time.Now()
		conn, response, err := wsclient.Upgrade(ctx, c.edges[at%len(c.edges)].listen, wsclient.Path, nil)
		if conn == nil {
			c.rejected(response.Status, err, time.Since(begin))
			at++
			select {
			case <-time.After(time.Duration(after[min(tries, len(after)-1)]) * time.Millisecond):
			case <-ctx.Done():
			}
			tries++
			continue
		}
		tries = 0
		c.stay(ctx, conn, at%len(c.edges))
	}
}

// stay joins a channel and returns when the connection has ended.
func (c *clientGroup) stay(ctx context.Context, conn *wsclient.Conn, edge int) {
	if edge == 0 {
		c.atFirstEdge.Add(1)
		defer c.atFirstEdge.Add(-1)
	}
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	defer conn.Close()
	if conn.Text(`["1","1","room:full","phx_join",{}]`) != nil {
		return
	}
	if _, _, err := conn.Read(); err != nil {
		return
	}
	c.count(1)
	defer c.count(-1)
	for err := error(nil); err == nil; { // until the connection ends
		_, _, err = conn.Read()
	}
}

func (c *clientGroup) count(n int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.members += n
}

func (c *clientGroup) rejected(status int, err error, after time.Duration) {
	reason := fmt.Sprint("status ", status)
	if err != nil {
		reason = "closed"
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.failed[reason]++
	c.slowest = max(c.slowest, after)
}

func (c *clientGroup) joined() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.members
}

func (c *clientGroup) slowestRejection() time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.slowest
}

func (c *clientGroup) rejections() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return fmt.Sprintf("rejections %v, the slowest after %s", c.failed, c.slowest.Round(time.Millisecond))
}

// await waits until n clients have joined.
func (c *clientGroup) await(t *testing.T, n int) {
	t.Helper()
	process.Eventually(t, 2*time.Minute, fmt.Sprintf("%d clients have joined", n), func() bool { return c.joined() == n })
}
