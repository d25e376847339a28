package edge

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/skein-mesh/skein/internal/wait"
)

const agentTimeout = time.Second

// agentStatus is the data for load balancers.
type agentStatus struct {
	weight uint32    // in percent; 0 while the edge drains
	since  time.Time // start of the current weight
	full   bool      // the edge accepts no more clients
}

// line returns the response to HAProxy's agent-check. HAProxy keeps a drain until it reads
// "ready", even if it gives the server's slot to another edge, so every weight comes with this
// word. During a drain, the weight is 1, because HAProxy would keep a weight of 0 afterwards.
func (s agentStatus) line() string {
	if s.weight == 0 || s.full {
		return "up drain 1%\n"
	}
	return fmt.Sprintf("up ready %d%%\n", s.weight)
}

// Agent responds to HAProxy's agent-check with one line for each connection. All methods
// may be called concurrently. Run must be called only once.
type Agent struct {
	// Static after construction.
	listener net.Listener
	status   func(now time.Time) agentStatus

	polled atomic.Pointer[time.Time] // time of the last connection; nil for none
	checks atomic.Int64              // number of connections
}

// Polled returns the time when a load balancer connected last, or false.
func (a *Agent) Polled() (at time.Time, ok bool) {
	if last := a.polled.Load(); last != nil {
		return *last, true
	}
	return time.Time{}, false
}

// Run accepts connections until ctx ends.
func (a *Agent) Run(ctx context.Context) error {
	stop := context.AfterFunc(ctx, func() { _ = a.listener.Close() }) // Accept returns an error then
	defer stop()

	var responses sync.WaitGroup
	defer responses.Wait()
	for {
		conn, err := a.listener.Accept()
		switch {
		case ctx.Err() != nil:
			return nil
		case errors.Is(err, net.ErrClosed):
			return fmt.Errorf("agent on %s: %w", a.listener.Addr(), err)
		case err != nil: // an error of this connection, or temporarily no descriptors
			wait.Sleep(ctx, 10*time.Millisecond)
			continue
		}

		now := time.Now()
		line := a.status(now).line()
		a.polled.Store(&now)
		a.checks.Add(1)
		responses.Go(func() { respond(conn, line) })
	}
}

// respond writes the line, and closes the connection. It reads what HAProxy may have sent,
// because closing a connection with unread data resets it, and the line could be lost.
func respond(conn net.Conn, line string) {
	defer conn.Close() //nolint:errcheck // there is no data to lose

	if err := conn.SetDeadline(time.Now().Add(agentTimeout)); err != nil {
		return
	}
	if _, err := io.WriteString(conn, line); err != nil {
		return
	}

	half, ok := conn.(interface{ CloseWrite() error })
	if !ok {
		return
	}
	if err := half.CloseWrite(); err == nil {
		_, _ = io.Copy(io.Discard, io.LimitReader(conn, 1<<10)) // ends when the peer closes, or at the deadline
	}
}
