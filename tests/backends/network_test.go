//go:build e2e

package backends

import (
	"net"
	"sync/atomic"
	"time"

	"github.com/skein-mesh/skein/internal/wait"
)

// network forwards the connections of a driver to the first router, with delays and faults.
type network struct {
	fleet    *fleet
	host     string
	trip     time.Duration
	listener net.Listener

	accepted atomic.Int64 // numbers the connections from 1
	open     atomic.Int64 // connections that the driver has not closed
	fault    atomic.Pointer[fault]
}

// fault affects the connections up to a number.
type fault struct {
	last          int64
	stallsUntil   time.Time
	drops, resets bool
}

func (f *fleet) startNetwork(host int, trip time.Duration) *network {
	listener, err := new(net.ListenConfig).Listen(f.t.Context(), "tcp", f.address(host)+":5000")
	if err != nil {
		f.t.Fatal(err)
	}
	f.t.Cleanup(func() { listener.Close() })
	n := &network{fleet: f, host: f.address(host), trip: trip, listener: listener}
	n.fault.Store(&fault{})
	go func() {
		for {
			near, err := listener.Accept()
			if err != nil {
				return
			}
			go n.serve(near, n.accepted.Add(1))
		}
	}()
	return n
}

func (n *network) serve(near net.Conn, number int64) {
	n.open.Add(1)
	defer n.open.Add(-1)
	defer near.Close()
	far, err := new(net.Dialer).DialContext(n.fleet.t.Context(), "tcp", n.fleet.address(1)+":5000")
	if err != nil {
		return // the driver reports it
	}
	defer far.Close()
	go n.forward(far, near, number)
	n.forward(near, far, number)
}

// forward copies one direction until the sender closes it. It passes no close on to the driver.
func (n *network) forward(from, to net.Conn, number int64) {
	ctx := n.fleet.t.Context()
	for p := range packets(from) {
		if f := n.fault.Load(); number <= f.last {
			if f.resets {
				return
			}
			if f.drops {
				continue
			}
			wait.Sleep(ctx, time.Until(f.stallsUntil))
		}
		wait.Sleep(ctx, time.Until(p.sent.Add(n.trip/2)))
		to.Write(p.data)
	}
}

type packet struct {
	data []byte
	sent time.Time
}

// packets reads ahead, so that delays do not add up.
func packets(from net.Conn) <-chan packet {
	all := make(chan packet, 1000)
	go func() {
		defer close(all)
		for {
			data := make([]byte, 4096)
			size, err := from.Read(data)
			if err != nil {
				return
			}
			all <- packet{data[:size], time.Now()}
		}
	}()
	return all
}
