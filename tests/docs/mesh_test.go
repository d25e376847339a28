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
)

// readmeMesh starts the three services, publishes over gRPC, and finds the message in the chat and in a collector.
func readmeMesh(r *reader) {
	traces, shell := collect(r.t), r.open("shell")
	shell.paste(r.t, "export OTEL_EXPORTER_OTLP_ENDPOINT=http://127.0.0.1:4318\n")
	r.next(shell)
	r.until(shell, "bin/skein doctor", "single-router", "single-edge",
		"2 findings: checked 1 router, 1 presence instance and 1 edge")
	chat := r.browse("http://127.0.0.1:4000")
	chat.shows(r.t, "served by", "IN THIS ROOM 1")
	r.until(shell, "bin/skein conns --topic room:lobby", "1 connection on 1 edge")

	publish := r.blocks[0].text
	r.next(shell)
	chat.shows(r.t, "Hello over gRPC")

	shell.paste(r.t, "bin/skein trace room:lobby --for 5m\n"+publish)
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
