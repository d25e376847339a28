//go:build e2e

package balancer

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/skein-mesh/skein/tests/process"
)

// edited returns the path of a copy of a file in deploy/haproxy. change contains pairs of old and new texts.
func edited(t *testing.T, file string, change ...string) string {
	t.Helper()
	text := shipped(t, "haproxy/"+file)
	for pair := range slices.Chunk(change, 2) {
		if !strings.Contains(text, pair[0]) {
			t.Fatalf("%s does not contain %q", file, pair[0])
		}
		text = strings.ReplaceAll(text, pair[0], pair[1])
	}

	path := filepath.Join(t.TempDir(), file)
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// TestStartingHAProxyReadsAllWeights makes the interval of the checks an hour, so that only checks at the start count.
func TestStartingHAProxyReadsAllWeights(t *testing.T) {
	t.Parallel()
	for _, file := range []string{"http.cfg", "tcp.cfg"} {
		t.Run(file, func(t *testing.T) {
			t.Parallel()
			var env []string
			for i, line := range []string{"up ready 100%", "up ready 1%", "up ready 1%"} {
				env = append(env, fmt.Sprintf("EDGE_%d=%s", i+1, newStub(t, line).host))
			}

			lb := launch(t, edited(t, file, "inter 1s", "inter 1h"), env...)
			lb.awaitWeights(t, "100", "1", "1")
		})
	}
}

// TestFirstClientsWaitForWeights connects as soon as HAProxy listens, while it still resolves the name of the edges.
// The copy of the file leaves more time for the start and for the checks, which a busy machine needs.
func TestFirstClientsWaitForWeights(t *testing.T) {
	t.Parallel()
	for _, file := range []string{"http.cfg", "tcp.cfg"} {
		t.Run(file, func(t *testing.T) {
			t.Parallel()
			serving, waiting := newStub(t, "up ready 100%"), newStub(t, "up ready 1%")
			server := nameserver(t, []string{serving.host, waiting.host})
			config := edited(t, file, "parse-resolv-conf", "nameserver test "+server,
				"int 0:2000", "int 0:600000", "inspect-delay 1200ms", "inspect-delay 5s")

			lb := launch(t, config, "EDGES="+edgesName)
			lb.awaitOpen(t)
			var clients sync.WaitGroup
			for range 100 {
				clients.Go(func() { requestUpgrade(t, lb.listen) })
			}
			clients.Wait()

			if got := waiting.served.Load(); got > 2 {
				t.Errorf("the edge with the weight 1 got %d of 100 clients, want at most 2", got)
			}
		})
	}
}

// TestLaterClientsDoNotWait ends the start at once, and would let a waiting client wait for an hour.
func TestLaterClientsDoNotWait(t *testing.T) {
	t.Parallel()
	for _, file := range []string{"http.cfg", "tcp.cfg"} {
		t.Run(file, func(t *testing.T) {
			t.Parallel()
			server := nameserver(t, []string{newStub(t, "up ready 100%").host})
			config := edited(t, file, "parse-resolv-conf", "nameserver test "+server,
				"int 0:2000", "int 0:0", "inspect-delay 1200ms", "inspect-delay 1h")

			lb := launch(t, config, "EDGES="+edgesName)
			process.Eventually(t, timeout, "HAProxy has found the edge", func() bool {
				return lb.servers(t)["edge-1"].status == "UP"
			})
			requestUpgrade(t, lb.listen)
		})
	}
}

// requestUpgrade sends the handshake of a WebSocket, to which a stub responds with its page.
func requestUpgrade(t *testing.T, address string) {
	t.Helper()
	request, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+address+"/", nil)
	if err != nil {
		t.Error(err)
		return
	}
	request.Header.Set("Connection", "Upgrade")
	request.Header.Set("Upgrade", "websocket")
	request.Header.Set("Sec-WebSocket-Key", "AAAAAAAAAAAAAAAAAAAAAA==")

	transport := new(http.Transport)
	defer transport.CloseIdleConnections()
	response, err := (&http.Client{Transport: transport, Timeout: timeout}).Do(request)
	if err != nil {
		t.Error(err)
		return
	}
	_ = response.Body.Close() // only the status matters
	if response.StatusCode != http.StatusOK {
		t.Errorf("got the status %d, want 200", response.StatusCode)
	}
}
