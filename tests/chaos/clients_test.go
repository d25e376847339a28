//go:build e2e

package chaos

import (
	"fmt"
	"math/rand/v2"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/skein-mesh/skein/tests/traffic"
	"github.com/skein-mesh/skein/tests/wsclient"
)

// Limits of the edges. They are small, so that a few clients reach them.
const (
	descriptors    = 128
	sendQueueBytes = 64 << 10
)

// fullEdge opens sockets until an edge rejects them. The edge keeps its clients,
// and has descriptors left to reconnect to the routers.
func fullEdge(t *testing.T, f *fleet, random *rand.Rand) {
	t.Helper()
	e := pick(f.edges, random)
	var idle []*wsclient.Conn
	defer func() {
		for _, conn := range idle {
			_ = conn.Close()
		}
	}()
	for {
		conn, response, err := wsclient.Upgrade(t.Context(), e.address+":4000", wsclient.Path, nil)
		if conn == nil {
			if err != nil || response.Status != http.StatusServiceUnavailable || len(idle) == 0 {
				t.Errorf("%s with %d more sockets rejects one with status %d, %v", e.name, len(idle), response.Status, err)
			}
			break
		}
		idle = append(idle, conn)
	}
	for _, r := range f.routers {
		if r.proxy.reset(e.address) == 0 {
			t.Errorf("%s has no connection to %s", e.name, r.name)
		}
	}
	pass(t, outage)
}

// slowClients publishes to clients of which one reads with pauses and one does not
// read at all. Neither the slow client nor the remaining clients lose a message.
func slowClients(t *testing.T, f *fleet, random *rand.Rand) {
	t.Helper()
	order := random.Perm(len(f.edges))
	slow, stuck := f.edges[order[0]].proxy, f.edges[order[1]].proxy
	readers := traffic.Start(t, "--edge", addresses(f.edges, "4000")+","+slow.address+","+stuck.address, "--router", addresses(f.routers, "5000"),
		"--subscribers", fmt.Sprint(len(f.edges)+2), "--rate", fmt.Sprint(*rate), "--via", "grpc",
		"--topic-prefix", strings.Repeat("long", 50)+":")
	resume := stuck.hang(gateway)
	for range 5 { // an edge closes a socket 5 s after its client stopped reading
		read := slow.hang(gateway)
		pass(t, 1500*time.Millisecond)
		read()
		pass(t, 250*time.Millisecond)
	}
	resume()

	// The stuck client may have had no message before its pause, so the traffic continues until it is back.
	f.recovers(t, clients+len(f.edges)+2)
	r := readers.Finish(t)
	for _, s := range r.Subscribers {
		switch {
		case s.Edge == stuck.address:
			if s.Reconnects == 0 || !s.Connected {
				t.Errorf("the client that did not read had to reconnect %d times, and is connected: %t", s.Reconnects, s.Connected)
			}
		case s.Lost > 0 || s.Duplicated > 0 || s.Reconnects > 0:
			t.Errorf("client %d at %s lost %d messages, received %d twice, and had to reconnect %d times", s.Client, s.Edge, s.Lost, s.Duplicated, s.Reconnects)
		}
	}
}
