//go:build e2e

package backends

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/skein-mesh/skein/internal/wait"
	"github.com/skein-mesh/skein/tests/process"
)

const (
	ms        = time.Millisecond
	pauseTime = 5500 * ms        // after which both clients check a connection of any distance
	keepalive = 13 * time.Second // by which a ping has succeeded or failed
)

// pause describes a client that publishes without idempotency keys after a pause.
type pause struct {
	trip, timeout time.Duration
	fault         func(*network, *driver) // at the end of the pause; may be nil
	subscribes    bool                    // before the pause, instead of publishing
	twoRouters    bool
	mayInterrupt  bool  // the subscription; it continues if it returns before the router has noticed
	extra         int64 // connections that may stay open beside one
}

// A stall of a subscriber stays below the 2 s after which a ping fails.
var pauses = map[string]pause{
	"far, short timeout":             {trip: 600 * ms, timeout: 1100 * ms},
	"far, short timeout, subscribed": {trip: 600 * ms, timeout: 1100 * ms, subscribes: true},
	"far, subscribed":                {trip: 600 * ms, subscribes: true},
	"router stalls":                  {fault: stallAll(3000 * ms)},
	"router stalls, subscribed":      {fault: stallAll(900 * ms), subscribes: true, extra: 1},
	"far router stalls":              {trip: 600 * ms, timeout: 2900 * ms, fault: stallAll(1300 * ms)},
	"connection stalls":              {fault: stallOpen},
	"connection stalls, subscribed":  {fault: stallOpen, subscribes: true, extra: 1},
	"stall, no new connections":      {fault: stallAndRefuse, subscribes: true},
	"backend stalls, subscribed":     {trip: 300 * ms, fault: stallBackend, subscribes: true},
	"reset":                          {fault: reset},
	"forgotten":                      {fault: forget},
	"forgotten, short timeout":       {timeout: 900 * ms, fault: forget},
	"forgotten, far":                 {trip: 600 * ms, timeout: 4000 * ms, fault: forget},
	"forgotten, subscribed":          {fault: forget, subscribes: true, mayInterrupt: true},
	"one of two routers freezes":     {timeout: 4000 * ms, fault: stallAll(5000 * ms), twoRouters: true},
}

func forget(n *network, _ *driver) { n.fault.Store(&fault{last: n.accepted.Load(), drops: true}) }

func reset(n *network, _ *driver) { n.fault.Store(&fault{last: n.accepted.Load(), resets: true}) }

func stallAll(lasts time.Duration) func(*network, *driver) {
	return func(n *network, _ *driver) {
		n.fault.Store(&fault{last: math.MaxInt64, stallsUntil: time.Now().Add(lasts)})
	}
}

func stallOpen(n *network, _ *driver) {
	n.fault.Store(&fault{last: n.accepted.Load(), stallsUntil: time.Now().Add(1200 * ms)})
}

func stallAndRefuse(n *network, d *driver) {
	n.listener.Close()
	stallOpen(n, d)
}

// stallBackend stops the driver while its check is on the way.
func stallBackend(n *network, d *driver) {
	time.AfterFunc(n.trip/2, func() {
		d.process.Signal(syscall.SIGSTOP)
		time.AfterFunc(time.Second, func() { d.process.Signal(syscall.SIGCONT) })
	})
}

// After a pause, each publish of the Go and Node clients succeeds and arrives once. A subscription on a working
// connection continues, and unused connections are closed.
func TestPauses(t *testing.T) {
	for name, p := range pauses {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := newFleet(t, 1)
			f.routers[0].Start(t)
			witness := f.startDriver(0, []string{f.address(1)}, "SKEIN_HANDLER="+f.handler(len(clients)))
			witness.awaitSubscription(t)
			var both sync.WaitGroup
			for i, c := range clients[:2] {
				n, d := p.start(f, i)
				both.Go(func() { t.Run(c.name, func(t *testing.T) { p.run(t, n, d, witness) }) })
			}
			both.Wait()
		})
	}
}

func (p pause) start(f *fleet, client int) ([]*network, *driver) {
	networks := []*network{f.startNetwork(proxyHost+2*client, p.trip)}
	hosts := []string{networks[0].host}
	if p.twoRouters {
		networks = append(networks, f.startNetwork(proxyHost+2*client+1, p.trip))
		hosts = append(hosts, networks[1].host)
	}
	env := []string{fmt.Sprint("SKEIN_TIMEOUT=", cmp.Or(p.timeout, 10*time.Second).Milliseconds())}
	if !p.subscribes {
		env = append(env, "SKEIN_ONLY_PUBLISH=1")
	}
	return networks, f.startDriver(client, hosts, env...)
}

func (p pause) run(t *testing.T, networks []*network, d, witness *driver) {
	switch {
	case p.subscribes:
		d.awaitSubscription(t)
	case p.trip > 0:
		d.outcome(d.publish("news:1", 0)) // a short timeout expires while it connects
	default:
		for range 10 { // On a busy machine, the first calls would make the router seem distant.
			d.outcome(d.publish("news:1", 0))
		}
	}
	wait.Sleep(t.Context(), pauseTime)
	n := networks[0]
	if n.accepted.Load() == 0 { // the client has chosen the other router
		n = networks[len(networks)-1]
	}
	if p.fault != nil {
		p.fault(n, d)
	}
	ids := d.publishBurst(t)
	if p.subscribes {
		wait.Sleep(t.Context(), keepalive)
		var interrupted bool
		d.await(patience, func() bool {
			interrupted = d.subscribed > 1
			return interrupted || d.received[ids[0]] > 0
		})
		if !interrupted {
			d.awaitOnce(t, ids)
		} else if !p.mayInterrupt {
			t.Error("the subscription was interrupted")
		}
	}
	later := d.publishBurst(t)
	witness.awaitOnce(t, append(ids, later...))
	if p.subscribes {
		d.awaitOnce(t, later)
	}
	process.Eventually(t, process.Patience, "unused connections are closed", func() bool {
		return n.open.Load() <= 1+p.extra
	})
}

func (d *driver) publishBurst(t *testing.T) []string {
	t.Helper()
	ids := []string{d.publish("order:1", 0), d.publish("order:1", 0), d.publish("order:2", 0)}
	for _, id := range ids {
		if problem := d.outcome(id); problem != "" {
			t.Fatalf("publish %s: %s", id, problem)
		}
	}
	return ids
}

func (d *driver) awaitSubscription(t *testing.T) {
	t.Helper()
	if !d.await(patience, func() bool { return d.subscribed > 0 }) {
		t.Fatalf("%s has not subscribed", d.name)
	}
}

func (d *driver) awaitOnce(t *testing.T, ids []string) {
	t.Helper()
	var got map[string]int
	for _, id := range ids {
		d.await(patience, func() bool {
			got = maps.Clone(d.received)
			return got[id] > 0
		})
	}
	for _, id := range ids {
		if got[id] != 1 {
			t.Errorf("%s has arrived %d times, want once", id, got[id])
		}
	}
}
