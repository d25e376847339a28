package httpapi_test

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"net"
	"strings"
	"sync"
	"testing"

	sdkmetric "go.opentelemetry.io/otel/sdk/metric"
	"go.opentelemetry.io/otel/sdk/metric/metricdata"
	"go.opentelemetry.io/otel/trace"

	"github.com/skein-mesh/skein/internal/apikey"
	"github.com/skein-mesh/skein/internal/grpccall"
	"github.com/skein-mesh/skein/internal/telemetry"
	routerv1 "github.com/skein-mesh/skein/proto/gen/skein/router/v1"
	"github.com/skein-mesh/skein/services/router/httpapi"
	"github.com/skein-mesh/skein/services/router/internal/entrance"
)

const (
	orderedPath = "/v1/publish/ordered"
	ndjson      = "application/x-ndjson"
	feedKey     = "Bearer the-key-of-the-feed"
)

// orderedSite serves the ordered route behind the real check of API keys, and records what it publishes.
type orderedSite struct {
	routerv1.UnimplementedOutboxServiceServer
	site

	keys    apikey.Current
	log     lockedText
	metrics *sdkmetric.ManualReader
	onCall  func(ctx context.Context, earlier int) error // may be nil

	mu        sync.Mutex // guards the fields below
	calls     int
	published []string
	trace     trace.TraceID
}

func serveOrdered(t *testing.T, changes ...func(*httpapi.Server)) *orderedSite {
	t.Helper()
	q := &orderedSite{metrics: sdkmetric.NewManualReader()}
	q.allow(t, "publish")

	tel := telemetry.Nop()
	tel.Log = slog.New(slog.NewTextHandler(&q.log, nil))
	tel.Meter = sdkmetric.NewMeterProvider(sdkmetric.WithReader(q.metrics)).Meter("test")
	chain, err := grpccall.NewChain(grpccall.Unary(q.keys.Gate(entrance.Access(), false, apikey.Fleet{}, nil).Unary))
	if err != nil {
		t.Fatal(err)
	}

	listener, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	b := &backend{}
	services := httpapi.Services{Router: b, Ordered: q, Presence: presences{backend: b}}
	server, err := httpapi.New(listener, services, tel, q, chain)
	if err != nil {
		t.Fatal(err)
	}
	for _, change := range changes {
		change(server)
	}

	done := make(chan error, 1)
	go func() { done <- server.Run(t.Context()) }()
	t.Cleanup(func() {
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
	q.url = "http://" + listener.Addr().String()
	return q
}

// allow replaces the rights of the key, as a reload does.
func (q *orderedSite) allow(t *testing.T, scope string, topics ...string) {
	t.Helper()
	hash := apikey.SHA256(strings.TrimPrefix(feedKey, "Bearer "))
	key := apikey.Key{Name: "feed", SHA256: hash, Scopes: []string{scope}, Topics: topics}
	keys, err := apikey.Load(apikey.List{APIKeys: []apikey.Key{key}})
	if err != nil {
		t.Error(err)
	}
	q.keys.Replace(keys)
}

func (*orderedSite) Open() bool { return false }

func (*orderedSite) Knows(authorization string) bool { return authorization == feedKey }

func (q *orderedSite) PublishInOrder(
	ctx context.Context, req *routerv1.PublishInOrderRequest,
) (*routerv1.PublishInOrderResponse, error) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.calls++
	q.trace = trace.SpanContextFromContext(ctx).TraceID()
	if q.onCall != nil {
		if err := q.onCall(ctx, q.calls-1); err != nil {
			return nil, err
		}
	}

	resp := &routerv1.PublishInOrderResponse{}
	for _, m := range req.GetMessages() {
		result := resultFor(m)
		if result == nil {
			q.published = append(q.published, m.GetEvent())
			result = &routerv1.PublishResult{Cursor: fmt.Sprint("s:a:", len(q.published))}
		}
		if m.GetEvent() == "warning" {
			result.Warning = new("no namespace")
		}
		resp.Results = append(resp.Results, result)
	}
	return resp, nil
}

func (q *orderedSite) events() string {
	q.mu.Lock()
	defer q.mu.Unlock()
	return strings.Join(q.published, " ")
}

func (q *orderedSite) lastTrace() string {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.trace.String()
}

// counts returns the metric of the refused messages, by reason.
func (q *orderedSite) counts(t *testing.T) map[string]int64 {
	t.Helper()
	var all metricdata.ResourceMetrics
	if err := q.metrics.Collect(t.Context(), &all); err != nil {
		t.Fatal(err)
	}

	counts := map[string]int64{}
	for _, scope := range all.ScopeMetrics {
		for _, m := range scope.Metrics {
			if m.Name != "skein.router.ordered.refused" {
				continue
			}
			for _, point := range m.Data.(metricdata.Sum[int64]).DataPoints {
				reason, _ := point.Attributes.Value("reason")
				counts[reason.AsString()] = point.Value
			}
		}
	}
	return counts
}

type orderedError struct {
	Code    int
	Message string
	Details []struct{ Reason string }
}

type orderedResponse struct {
	Error     orderedError
	Published int
	Cursors   []string
	Refused   []struct {
		Index int
		Error orderedError
	}
}

func (r orderedResponse) indexes() (all []int) {
	for _, m := range r.Refused {
		all = append(all, m.Index)
	}
	return all
}

// post sends a body with the key of the feed, unless headers have another one.
func (q *orderedSite) post(t *testing.T, body string, headers ...string) (code int, response orderedResponse) {
	t.Helper()
	code, text := q.call(t, "POST", orderedPath, body, append([]string{"Authorization", feedKey}, headers...)...)
	if err := json.Unmarshal([]byte(text), &response); err != nil {
		t.Fatalf("%v: %s", err, text)
	}
	return code, response
}

// upload announces a body of some length, sends only its beginning, and returns the response.
func (q *orderedSite) upload(t *testing.T, beginning string, length int) string {
	t.Helper()
	conn, err := new(net.Dialer).DialContext(t.Context(), "tcp", strings.TrimPrefix(q.url, "http://"))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()

	const request = "POST %s HTTP/1.1\r\nHost: skein\r\nAuthorization: %s\r\nContent-Length: %d\r\n\r\n%s"
	fmt.Fprintf(conn, request, orderedPath, feedKey, length, beginning)
	_ = conn.(*net.TCPConn).CloseWrite()
	response, _ := io.ReadAll(conn)
	return string(response)
}

// lockedText is a log that a test can read while the server writes it.
type lockedText struct {
	mu   sync.Mutex
	text strings.Builder
}

func (l *lockedText) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(p)
}

func (l *lockedText) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.String()
}
