package socket_test

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/skein-mesh/skein/internal/descriptors"
	"github.com/skein-mesh/skein/pkg/channel"
	"github.com/skein-mesh/skein/pkg/phx"
	"github.com/skein-mesh/skein/pkg/wsframe"
	"github.com/skein-mesh/skein/services/edge/internal/socket"
	"github.com/skein-mesh/skein/services/edge/internal/transport"
)

// feed is a session that accepts the join of the topic a.
type feed struct {
	transport.NoHandler
	conn   transport.Conn
	closed chan struct{}
}

func (f *feed) Message(wsframe.Opcode, []byte) { f.conn.Send(phx.Stream.OK(`"1"`, `"1"`, `"a"`)) }

func (f *feed) Closed(phx.Ending) { close(f.closed) }

func (f *feed) send(payload string) {
	frame, _ := phx.Stream.Broadcast(channel.Broadcast{Topic: "a", Event: "entry", Payload: []byte(payload)})
	f.conn.Send(frame)
}

// startStreams returns a server and the sessions of its streams.
func startStreams(t *testing.T, e mode, opts socket.Options) (*server, chan *feed) {
	t.Helper()
	feeds := make(chan *feed, 10)
	opts.Engine, opts.Writer, opts.TLS = e.engine, e.writer, e.tls
	opts.Mounts = at(func(c transport.Conn) transport.Handler {
		f := &feed{conn: c, closed: make(chan struct{})}
		feeds <- f
		return f
	})
	opts.Mounts[0].SSE = true
	return start(t, opts), feeds
}

func requestStream(t *testing.T, s *server, headers string) (net.Conn, *http.Response) {
	t.Helper()
	return requestPath(t, s, "/socket/sse/?topic=a", headers)
}

func requestPath(t *testing.T, s *server, path, headers string) (net.Conn, *http.Response) {
	t.Helper()
	conn, err := net.Dial("tcp", s.addr)
	if err != nil {
		t.Fatal(err)
	}
	if s.tls {
		conn = clientTLS(conn)
	}
	t.Cleanup(func() { _ = conn.Close() })
	_ = conn.SetDeadline(time.Now().Add(2 * timeout))
	if _, err := io.WriteString(conn, "GET "+path+" HTTP/1.1\r\nHost: skein\r\n"+headers+"\r\n"); err != nil {
		t.Fatal(err)
	}
	response, err := http.ReadResponse(bufio.NewReader(conn), nil)
	if err != nil {
		t.Fatal(err)
	}
	return conn, response
}

func wantBody(t *testing.T, response *http.Response, status int, parts ...string) {
	t.Helper()
	body, err := io.ReadAll(response.Body)
	for _, part := range parts {
		if err != nil || response.StatusCode != status || !strings.Contains(string(body), part) {
			t.Fatalf("got %d with %.300q and error %v, want %d with %.100q", response.StatusCode, body, err, status, part)
		}
	}
}

func TestStreamEndings(t *testing.T) {
	onTransports(t, func(t *testing.T, e mode) {
		large := `"` + strings.Repeat("x", 100_000) + `"`
		for why, end := range map[phx.Ending]func(s *server, f *feed, conn net.Conn, response *http.Response){
			phx.EndedByClient: func(_ *server, _ *feed, conn net.Conn, response *http.Response) {
				_ = conn.(interface{ CloseWrite() error }).CloseWrite()
				wantBody(t, response, http.StatusOK, "event: skein:joined")
			},
			phx.EndedProtocol: func(_ *server, _ *feed, conn net.Conn, _ *http.Response) { _, _ = conn.Write([]byte("x")) },
			phx.EndedRestart: func(s *server, f *feed, _ net.Conn, response *http.Response) {
				f.send(large)
				s.stop()
				wantBody(t, response, http.StatusOK, large, "event: skein:disconnected")
			},
			phx.EndedSlow: func(_ *server, f *feed, conn net.Conn, _ *http.Response) {
				for !f.conn.Info().Closing {
					f.send(large[:1000] + `"`)
				}
				_ = conn.Close()
			},
		} {
			s, feeds := startStreams(t, e, socket.Options{Limits: socket.Limits{CloseWait: timeout}})
			conn, response := requestStream(t, s, "")
			f := <-feeds
			if i := f.conn.Info(); i.Transport != "sse" || i.Mount != socket.DefaultPath || s.Open() != 1 {
				t.Errorf("%s: got %+v", why, i)
			}
			end(s, f, conn, response)
			<-f.closed
			_ = conn.Close()
			if s.end(); s.Closed(why) != 1 {
				t.Errorf("%s was not counted", why)
			}
		}
	})
}

// nginx speaks HTTP/1.0 to edges unless it is told otherwise.
func TestOnlyHTTP11GetsChunks(t *testing.T) {
	onEngines(t, func(t *testing.T, e mode) {
		for version, end := range map[string]string{"1.0": "}}\n\n", "1.1": "}}\n\n\r\n0\r\n\r\n"} {
			s, feeds := startStreams(t, e, socket.Options{})
			conn, err := net.Dial("tcp", s.addr)
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { _ = conn.Close() })
			_ = conn.SetDeadline(time.Now().Add(timeout))
			fmt.Fprintf(conn, "GET /socket/sse?topic=a HTTP/%s\r\nHost: skein\r\n\r\n", version)
			response := bufio.NewReader(conn)
			for line := ""; err == nil && !strings.HasPrefix(line, "event: skein:joined"); {
				line, err = response.ReadString('\n')
			}
			(<-feeds).conn.Close(wsframe.CodeRestart, "drain")
			rest, err := io.ReadAll(response)
			if err != nil || !strings.HasSuffix(string(rest), end) {
				t.Errorf("HTTP/%s ends with %q, error %v", version, rest, err)
			}
		}
	})
}

func TestStreamsShareTheLimitsOfSockets(t *testing.T) {
	onEngines(t, func(t *testing.T, e mode) {
		const eventSource = "Accept: text/event-stream\r\n"
		s, _ := startStreams(t, e, socket.Options{Addresses: perAddress(1)})
		requestStream(t, s, "")
		_, response := requestStream(t, s, "")
		wantBody(t, response, http.StatusTooManyRequests, "too many sockets from this address")
		_, response = requestStream(t, s, eventSource)
		wantBody(t, response, http.StatusOK, "retry: ", "too many sockets from this address")

		s.Refuse(true)
		full, _ := startStreams(t, e, socket.Options{Budget: func() descriptors.Budget { return descriptors.Budget{Rejections: 10} }})
		for reason, s := range map[string]*server{"is draining": s, "is full": full} {
			_, response = requestStream(t, s, "")
			wantBody(t, response, http.StatusServiceUnavailable, reason)
			_, response = requestStream(t, s, eventSource)
			wantBody(t, response, http.StatusOK, "retry: ", "event: skein:disconnected", reason)
		}
	})
}

func TestOnlyFinalRejectionsCountAsStoppedStreams(t *testing.T) {
	onEngines(t, func(t *testing.T, e mode) {
		const eventSource = "Accept: text/event-stream\r\n"
		s, _ := startStreams(t, e, socket.Options{Addresses: perAddress(1)})
		for _, c := range []struct {
			name, path, headers string
			stopped             uint64
		}{
			{"a stream", "/socket/sse?topic=a", eventSource, 0},
			{"a temporary rejection", "/socket/sse?topic=a", eventSource, 0},
			{"a scanner", "/socket/sse", "", 0},
			{"an invalid request", "/socket/sse", eventSource, 1},
			{"a missing mount", "/other/sse?topic=a", eventSource, 2},
		} {
			requestPath(t, s, c.path, c.headers)

			accepted, stopped := s.Streams().Accepted.Load(), s.Streams().Stopped.Load()
			if accepted != 1 || stopped != c.stopped {
				t.Errorf("after %s: got %d accepted and %d stopped, want 1 and %d", c.name, accepted, stopped, c.stopped)
			}
		}
	})
}
