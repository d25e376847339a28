package webhook

import (
	"bufio"
	"context"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/url"
	"sync/atomic"
	"testing"
	"time"

	"github.com/skein-mesh/skein/internal/testkit"
	handlerv1 "github.com/skein-mesh/skein/proto/gen/skein/handler/v1"
)

// closer is an HTTP/1.1 server that never announces the end of a connection. Its close needs
// some time to reach the client, and it discards the requests that arrive meanwhile.
type closer struct {
	idle     time.Duration // after which it closes a connection
	work     time.Duration // after each response, without reading
	requests int           // of one connection

	connections, received atomic.Int64
}

const closeDelay = 20 * time.Millisecond

func (s *closer) dial(context.Context, string, string) (net.Conn, error) {
	client, server := net.Pipe()
	s.connections.Add(1)
	go func() {
		defer server.Close()
		for n, in := 0, bufio.NewReader(server); n < s.requests; n++ {
			server.SetReadDeadline(time.Now().Add(s.idle))
			req, err := http.ReadRequest(in)
			if err != nil {
				break
			}
			io.Copy(io.Discard, req.Body)
			s.received.Add(1)
			io.WriteString(server, "HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\n{}")
		}
		server.SetReadDeadline(time.Now().Add(s.work + closeDelay))
		io.Copy(io.Discard, server)
	}()
	return client, nil
}

func TestPushesSurviveServersThatCloseWithoutNotice(t *testing.T) {
	const pushes, many = 600, 1 << 30
	for name, c := range map[string]struct {
		server            *closer
		pause             time.Duration
		lost, connections int64 // at most
	}{
		"keeps connections":          {&closer{idle: 2 * time.Second, requests: many}, 100 * time.Millisecond, 0, 20},
		"closes after each response": {&closer{idle: time.Minute, requests: 1}, 10 * time.Millisecond, 0, pushes},
		"works after each response":  {&closer{idle: time.Minute, work: 400 * time.Millisecond, requests: 1}, 10 * time.Millisecond, 0, pushes},
		"closes after 100 ms":        {&closer{idle: 100 * time.Millisecond, requests: many}, 100*time.Millisecond + closeDelay/2, 0, pushes},

		// These lose one push in ten minutes, and the first one runs for longer.
		"closes after a second":         {&closer{idle: time.Second, requests: many}, time.Second + closeDelay/2, 2, pushes},
		"works long after its response": {&closer{idle: time.Minute, work: 3 * time.Second, requests: 1}, 100 * time.Millisecond, 1, pushes},
	} {
		t.Run(name, func(t *testing.T) {
			testkit.Bubble(t, func(t *testing.T) {
				conn := New(&url.URL{Scheme: "http", Host: "app.test"}, Config{Dial: c.server.dial, Settings: func() *Settings { return &Settings{} }, MaxResponse: 100, Log: slog.New(slog.DiscardHandler)})
				var lost int64
				for range pushes {
					if err := conn.Do(t.Context(), pushCall(&handlerv1.PushRequest{})); err != nil {
						lost++
					}
					time.Sleep(c.pause) // virtual time
				}
				conn.Close()
				time.Sleep(time.Minute) // virtual time
				if received, opened := c.server.received.Load(), c.server.connections.Load(); lost > c.lost || received != pushes-lost || opened > c.connections {
					t.Errorf("%d pushes failed and %d arrived, over %d connections", lost, received, opened)
				}
			})
		})
	}
}
