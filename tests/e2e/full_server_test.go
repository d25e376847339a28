//go:build e2e

package e2e

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/skein-mesh/skein/tests/process"
	"github.com/skein-mesh/skein/tests/wsclient"
)

// Whoever uses up the descriptors of skein serve, it still serves everybody else.
func TestFullServer(t *testing.T) {
	t.Parallel()
	const limit = 256
	for flooded, c := range map[string]struct {
		request, accepted string
		least             int
	}{
		"listen": {"GET /socket/sse?topic=room HTTP/1.1\r\nHost: localhost\r\n\r\n", "HTTP/1.1 200", 191},
		"http":   {"GET / HTTP/1.1\r\nHost: localhost\r\n\r\n", "HTTP/1.1", 220},
		"grpc":   {"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\x00\x00\x00\x04\x00\x00\x00\x00\x00", "\x00\x00", 220},
	} {
		t.Run(flooded, func(t *testing.T) {
			t.Parallel()
			app := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
				w.WriteHeader(http.StatusNoContent)
			}))
			defer app.Close()
			a := process.Addresses(t, 4)
			ports := map[string]string{"listen": a[1], "http": a[2], "grpc": a[3]}
			server := newProcess(t, "skein", "skein", a[0], "serve", "--admin", a[0], "--listen", a[1], "--http", a[2],
				"--grpc", a[3], "--presence-grpc", "", "--dashboard", "", "--sse", "--loops", "1", process.OpenAPI,
				"--handler-calls", "1024", "--namespaces", fmt.Sprintf(`[{topics: room, join: open, push: relay}, `+
					`{topics: "app:*", join: handler, push: relay, handler: %q}]`, app.URL))
			server.Descriptors(limit).Start(t)
			client := dial(t, a[1])

			held := 0
			for held < limit && responds(t, ports[flooded], c.request, c.accepted) {
				held++
			}
			if held < c.least {
				t.Errorf("%d connections fit, want at least %d", held, c.least)
			}
			joinAll(t, client, "{}", "app:", 60) // more calls than there are free descriptors
			if !responds(t, a[0], "GET /healthz HTTP/1.1\r\nHost: localhost\r\n\r\n", "HTTP/1.1 200") {
				t.Error("the health check failed")
			}
			if flooded != "http" && !responds(t, a[2], "GET / HTTP/1.1\r\nHost: localhost\r\n\r\n", "HTTP/1.1") {
				t.Error("the backend cannot connect")
			}
			if strings.Contains(server.Output.String(), "too many open files") {
				t.Error("the server has used its last descriptor")
			}
		})
	}
}

// responds sends a request over a new connection, which stays open, and compares the beginning of the response.
func responds(t *testing.T, address, request, want string) bool {
	t.Helper()
	conn, err := new(net.Dialer).DialContext(t.Context(), "tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	_ = conn.SetDeadline(time.Now().Add(process.Patience))
	_, _ = io.WriteString(conn, request) // the read reports a closed connection
	got := make([]byte, len(want))
	_, err = io.ReadFull(conn, got)
	return err == nil && string(got) == want
}

// joinAll joins n topics at once. Their names are the prefix and a number.
func joinAll(t *testing.T, client *wsclient.Conn, params, prefix string, n int) {
	t.Helper()
	for i := range n {
		if err := client.Text(fmt.Sprintf(`["1","1",%q,"phx_join",%s]`, fmt.Sprint(prefix, i), params)); err != nil {
			t.Fatal(err)
		}
	}
	for range n {
		if reply := nextFrame(t, client, "phx_reply"); !strings.Contains(reply, `"status":"ok"`) {
			t.Fatalf("got %.200s, want ok", reply)
		}
	}
}

// nextFrame returns the next frame that contains a text.
func nextFrame(t *testing.T, client *wsclient.Conn, text string) string {
	t.Helper()
	_ = client.SetReadDeadline(time.Now().Add(process.Patience))
	for {
		_, frame, err := client.Read()
		if err != nil {
			t.Fatalf("waiting for %.40s: %v", text, err)
		}
		if strings.Contains(string(frame), text) {
			return string(frame)
		}
	}
}
