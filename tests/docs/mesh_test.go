//go:build e2e

package docs

import (
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"

	tracev1 "go.opentelemetry.io/proto/otlp/trace/v1"
	"google.golang.org/protobuf/proto"

	"github.com/skein-mesh/skein/tests/process"
	"github.com/skein-mesh/skein/tests/wsclient"
)

// readmeMesh starts the three services, publishes over gRPC, and follows the message in a collector.
func readmeMesh(r *reader) {
	traces, shell := collect(r.t), r.open("shell")
	shell.paste(r.t, "export OTEL_EXPORTER_OTLP_ENDPOINT=http://127.0.0.1:4318\n")
	r.next(shell)
	r.until(shell, "curl --silent http://127.0.0.1:4000/", "<title>")
	r.until(shell, "bin/skein doctor", "checked 1 router, 1 presence instance and 1 edge")

	conn, err := wsclient.Open(r.t.Context(), "127.0.0.1:4000")
	if err != nil {
		r.t.Fatal(err)
	}
	defer conn.Close()
	receive := func(wanted string) {
		r.t.Helper()
		if _, frame, err := conn.Read(); err != nil || !contains(string(frame), wanted) {
			r.t.Fatalf("received %s (%v), want %s", frame, err, wanted)
		}
	}
	if err := conn.Text(`["1","1","room:lobby","phx_join",{}]`); err != nil {
		r.t.Fatal(err)
	}
	receive(`"ok"`)

	publish := r.blocks[0].text
	r.next(shell)
	receive(`"Hello over gRPC"`)

	shell.paste(r.t, "bin/skein trace room:lobby --for 5m\n"+publish)
	receive(`"Hello over gRPC"`)
	process.Eventually(r.t, timeout, "one trace leads from the router to the edge", func() bool {
		return traces.has("router publish", "router fan-out", "edge deliver")
	})
	r.next(shell)
}

// collector receives traces over OTLP.
type collector struct {
	mu    sync.Mutex
	spans map[string][]string // their names, by the id of their trace
}

// collect starts a collector at the usual port for HTTP.
func collect(t *testing.T) *collector {
	t.Helper()
	listener, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:4318")
	if err != nil {
		t.Fatal(err)
	}
	c := &collector{spans: map[string][]string{}}
	server := &httptest.Server{Listener: listener, Config: &http.Server{Handler: c, ReadHeaderTimeout: timeout}}
	server.Start()
	t.Cleanup(server.Close)
	return c
}

func (c *collector) ServeHTTP(_ http.ResponseWriter, request *http.Request) {
	var data tracev1.TracesData
	body, err := io.ReadAll(request.Body)
	if err != nil || request.URL.Path != "/v1/traces" || proto.Unmarshal(body, &data) != nil {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, resource := range data.GetResourceSpans() {
		for _, scope := range resource.GetScopeSpans() {
			for _, span := range scope.GetSpans() {
				id := string(span.GetTraceId())
				c.spans[id] = append(c.spans[id], span.GetName())
			}
		}
	}
}

// has reports whether one trace has all of these spans.
func (c *collector) has(names ...string) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, spans := range c.spans {
		if contains(strings.Join(spans, "\n"), names...) {
			return true
		}
	}
	return false
}
