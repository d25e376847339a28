package verify

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"sync/atomic"
	"time"

	"github.com/fasthttp/websocket"

	"github.com/skein-mesh/skein/internal/wait"
)

const (
	readTimeout  = heartbeatInterval + 10*time.Second
	writeTimeout = 5 * time.Second
)

// errCut ends a socket that received nothing, not even heartbeat replies.
var errCut = errors.New("no heartbeat reply")

// proxyHeader names no client, so an edge uses the address of the connection.
const proxyHeader = "PROXY UNKNOWN\r\n"

// dialAsBalancer opens a connection with the PROXY protocol, whose header precedes TLS.
func (r *run) dialAsBalancer(ctx context.Context, network, address string) (net.Conn, error) {
	conn, err := r.dial(ctx, network, address)
	if err != nil {
		return nil, err
	}

	_, err = io.WriteString(conn, proxyHeader)
	if err != nil {
		return nil, errors.Join(fmt.Errorf("send the PROXY protocol header: %w", err), conn.Close())
	}
	return conn, nil
}

// socket is a WebSocket whose timeouts use the [clock] of the run.
type socket struct {
	run     *run
	conn    *websocket.Conn
	reading deadline
	writing deadline
	cut     atomic.Bool
	failed  bool // a write has failed; guarded by client.mu
}

// watch closes the socket after a timeout, or when ctx ends.
func (s *socket) watch(ctx context.Context) {
	defer s.conn.Close() //nolint:errcheck // nothing more is sent
	for wait.Sleep(ctx, time.Second) && !s.writing.passed(&s.run.clock) {
		// At the end of a run, a reconnect would excuse the messages that the client still awaits.
		if s.reading.passed(&s.run.clock) && !s.run.ending.Load() {
			s.cut.Store(true)
			return
		}
	}
}

func (s *socket) read() ([]byte, error) {
	s.reading.set(&s.run.clock, readTimeout)
	_, data, err := s.conn.ReadMessage()
	if err != nil && s.cut.Load() {
		err = errCut
	}
	return data, err
}

// write sends a frame. If that fails, the socket stays open until the timeout, so that the client can read the
// frames that arrived before the failure.
func (s *socket) write(frame any) {
	if s.failed {
		return
	}

	s.writing.set(&s.run.clock, writeTimeout)
	err := s.conn.WriteJSON(frame)
	s.failed = err != nil
	if !s.failed {
		s.writing.clear()
	}
}
