package server

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	collectorv1 "go.opentelemetry.io/proto/otlp/collector/trace/v1"
	tracev1 "go.opentelemetry.io/proto/otlp/trace/v1"
	"google.golang.org/grpc"

	"github.com/skein-mesh/skein/tests/process"
)

// collector keeps the spans that it receives.
type collector struct {
	collectorv1.UnimplementedTraceServiceServer

	mu    sync.Mutex
	spans []*tracev1.Span
}

func (c *collector) Export(
	_ context.Context, req *collectorv1.ExportTraceServiceRequest,
) (*collectorv1.ExportTraceServiceResponse, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, resource := range req.GetResourceSpans() {
		for _, scope := range resource.GetScopeSpans() {
			c.spans = append(c.spans, scope.GetSpans()...)
		}
	}
	return &collectorv1.ExportTraceServiceResponse{}, nil
}

// await returns a span whose text contains all parts.
func (c *collector) await(t *testing.T, name string, parts ...string) *tracev1.Span {
	t.Helper()
	for end := time.Now().Add(time.Minute); time.Now().Before(end); <-time.After(10 * time.Millisecond) {
		c.mu.Lock()
		spans := slices.Clone(c.spans)
		c.mu.Unlock()
		for _, s := range spans {
			text := s.String()
			if s.GetName() == name && !slices.ContainsFunc(parts, func(p string) bool { return !strings.Contains(text, p) }) {
				return s
			}
		}
	}
	t.Fatalf("no span %q with %q", name, parts)
	return nil
}

// startCollector returns a collector, and the options that send it all spans.
func startCollector(t *testing.T) (*collector, string) {
	t.Helper()
	t.Setenv("OTEL_BSP_SCHEDULE_DELAY", "10")
	listener, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	c, server := new(collector), grpc.NewServer()
	collectorv1.RegisterTraceServiceServer(server, c)
	go server.Serve(listener)
	t.Cleanup(server.Stop)
	return c, fmt.Sprintf("otlp_endpoint: http://%s; trace_ratio: 1; ", listener.Addr())
}

// held is how long the tests let a client wait.
const held = 50 * time.Millisecond

func lengthOf(s *tracev1.Span) time.Duration {
	return time.Duration(s.GetEndTimeUnixNano() - s.GetStartTimeUnixNano())
}

func TestTracesShowWhatAClientHasWaitedFor(t *testing.T) {
	spans, tracing := startCollector(t)
	arrived, release := make(chan struct{}, 3), make(chan struct{})
	app := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.HasSuffix(r.URL.Path, "/push") {
			arrived <- struct{}{}
			<-release
		}
		w.Header().Set("Content-Type", "application/json")
		fmt.Fprint(w, "{}")
	}))
	t.Cleanup(app.Close)
	f := startChanging(t, tracing+fmt.Sprintf(`handler_wait_bytes: 8KiB; check_origin: off; connect: handler
connect_handler: %s
namespaces: [{topics: "t:*", join: open, push: handler, handler: %[1]q, timeout: 1m}]`, app.URL))
	s, err := f.connect("")
	if err != nil {
		t.Fatal(err)
	}
	s.send("phx_join", "{}")
	_ = s.Text(`["2","2","t:bob","phx_join",{}]`) // the next read reports a closed socket
	s.until("t:bob")
	for _, frame := range []string{
		`["1","3","t:ada","first",{}]`, `["1","4","t:ada","second",{}]`, `["2","5","t:bob","third",{}]`,
		`[null,"6","phoenix","heartbeat",{}]`,
	} {
		_ = s.Text(frame)
	}
	s.until(`"phoenix"`) // The edge has read all pushes.
	<-arrived
	<-time.After(held)
	close(release)

	for name, event := range map[string]string{"edge await channel": "second", "edge await handler": "third"} {
		wait, push := spans.await(t, name), spans.await(t, "edge push", event)
		if !slices.Equal(wait.GetParentSpanId(), push.GetSpanId()) || lengthOf(wait) < held ||
			push.GetStartTimeUnixNano() > wait.GetStartTimeUnixNano() {
			t.Errorf("got %v, want at least %s within %v", wait, held, push)
		}
	}
	connect, call := spans.await(t, "edge connect"), spans.await(t, "POST /connect")
	if !slices.Equal(connect.GetTraceId(), call.GetTraceId()) {
		t.Errorf("%v is not in the trace of %v", call, connect)
	}
}

func TestSpansOfHTTPRequestsHaveTheirRouteAndTheirUpload(t *testing.T) {
	spans, tracing := startCollector(t)
	address := process.Addresses(t, 1)[0]
	startChanging(t, tracing+"http: "+address)
	request := func(line string, length int, body string) {
		conn, err := new(net.Dialer).DialContext(t.Context(), "tcp", address)
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		fmt.Fprintf(conn, "%s HTTP/1.1\r\nHost: %s\r\nExpect: 100-continue\r\nConnection: close\r\n", line, address)
		fmt.Fprintf(conn, "Content-Length: %d\r\n\r\n", length)
		_, _ = conn.Read(make([]byte, 1)) // The server waits for the body, or has responded.
		if body != "" {
			<-time.After(held)
			fmt.Fprint(conn, body)
			_, _ = io.Copy(io.Discard, conn)
		}
	}
	const message = `{"topic":"t","event":"e"}`
	request("POST /v1/publish", len(message), message)
	if s := spans.await(t, "POST /v1/publish", "http.route"); lengthOf(s) < held {
		t.Errorf("got %s, want at least %s", lengthOf(s), held)
	}
	request("POST /v1/publish/batch", 1<<30, "")
	spans.await(t, "POST /v1/publish/batch", "http.route", "413")
	request("GET /v1/history?topic=t", 0, "")
	spans.await(t, "GET /v1/history", "http.route")
	request("GET /v1/invented%ff", 0, "")
	spans.await(t, "GET", "invented")
}
