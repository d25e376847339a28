//go:build bench && linux

package bench

import (
	"bytes"
	"context"
	"flag"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/skein-mesh/skein/internal/wait"
)

var roundTrip = flag.Duration("rtt", 100*time.Millisecond, "round-trip time of the distant link in the rows trips-*")

// link is a proxy that makes a server distant. It delays all bytes, and adds the time of TCP's handshake. It has no
// limit for bandwidth and loses nothing, so TCP's own windows do not show in the results.
type link struct {
	address string
	target  atomic.Pointer[string] // of new connections
}

// newLink returns a link on 127.0.0.1, for which the certificates of tests are valid.
func newLink(t *testing.T, target string) *link {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	check(t, err)
	t.Cleanup(func() { listener.Close() })

	l := &link{address: listener.Addr().String()}
	l.target.Store(&target)
	go func() {
		for {
			caller, err := listener.Accept()
			if err != nil {
				return
			}
			go l.carry(t.Context(), caller)
		}
	}()
	return l
}

// distant puts a link before each router.
type distant struct{}

func (distant) before(t *testing.T, router string) string { return newLink(t, router).address }

// carry serves one connection. The caller of a real one can send after one round trip, and the server accepts it half
// a round trip later.
func (l *link) carry(ctx context.Context, caller net.Conn) {
	defer caller.Close()
	requests := depart(caller, time.Now().Add(*roundTrip))

	wait.Sleep(ctx, *roundTrip*3/2)
	server, err := net.Dial("tcp", *l.target.Load())
	if err != nil {
		return
	}
	defer server.Close()

	var directions sync.WaitGroup
	directions.Go(func() { arrive(ctx, requests, server) })
	directions.Go(func() { arrive(ctx, depart(server, time.Now()), caller) })
	directions.Wait()
}

// segment is data on its way. Without data, it is the end of its direction.
type segment struct {
	data []byte
	due  time.Time
}

// depart reads a connection to its end. Nothing leaves before the time at which the connection is open.
func depart(from net.Conn, open time.Time) <-chan segment {
	segments := make(chan segment, 1024)
	go func() {
		defer close(segments)
		buffer := make([]byte, 64<<10)
		for {
			n, err := from.Read(buffer)
			delay := max(time.Until(open), 0) + *roundTrip/2
			segments <- segment{bytes.Clone(buffer[:n]), time.Now().Add(delay)}
			if err != nil {
				return
			}
		}
	}()
	return segments
}

// arrive writes each segment at its time. A broken connection ends the other direction too, which reports it.
func arrive(ctx context.Context, segments <-chan segment, to net.Conn) {
	for s := range segments {
		wait.Sleep(ctx, time.Until(s.due))
		to.Write(s.data)
	}
	to.(*net.TCPConn).CloseWrite()
}
