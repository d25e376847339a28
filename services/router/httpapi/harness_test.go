package httpapi_test

import (
	"bufio"
	"cmp"
	"context"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"go.opentelemetry.io/otel/trace"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/skein-mesh/skein/internal/grpccall"
	"github.com/skein-mesh/skein/internal/rpc"
	"github.com/skein-mesh/skein/internal/telemetry"
	routerv1 "github.com/skein-mesh/skein/proto/gen/skein/router/v1"
	"github.com/skein-mesh/skein/services/router/httpapi"
)

// backend implements the API for tests. It records the last request and returns fixed
// responses.
type backend struct {
	routerv1.UnimplementedRouterServiceServer

	budget *grpccall.Budget // of its server; may be nil

	steps []*routerv1.SubscribeResponse // of every subscription
	fails error                         // returned by every call, and at the end of a subscription
	ended chan struct{}                 // closed when a subscription that waits ends; nil if none waits

	mu      sync.Mutex // guards the fields below
	request any
	header  metadata.MD
	caller  string
	trace   trace.TraceID
}

func (b *backend) record(ctx context.Context, req any) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.request, b.caller = req, rpc.Caller(ctx)
	b.trace = trace.SpanContextFromContext(ctx).TraceID()
	b.header, _ = metadata.FromIncomingContext(ctx)
	return b.fails
}

func (b *backend) last() (request any, header metadata.MD) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.request, b.header
}

func (b *backend) Publish(ctx context.Context, req *routerv1.PublishRequest) (*routerv1.PublishResponse, error) {
	return &routerv1.PublishResponse{Owner: "r1"}, b.record(ctx, req)
}

func (b *backend) History(ctx context.Context, req *routerv1.HistoryRequest) (*routerv1.HistoryResponse, error) {
	resp := &routerv1.HistoryResponse{Cursor: "s:a:2", Recovered: true}
	if req.GetTopic() == "room:1" {
		resp.Messages = []*routerv1.Message{
			{Topic: "room:1", Event: "e", Payload: jsonPayload(`{"b":1, "a":2}`), Cursor: "s:a:1", Published: timestamppb.New(time.UnixMilli(1500))},
			{Topic: "room:1", Event: "e", Payload: binaryPayload(1), Cursor: "s:a:2"},
		}
	}
	return resp, b.record(ctx, req)
}

func (b *backend) PublishBatch(ctx context.Context, req *routerv1.PublishBatchRequest) (*routerv1.PublishBatchResponse, error) {
	resp := &routerv1.PublishBatchResponse{}
	for _, m := range req.GetMessages() {
		resp.Results = append(resp.Results, cmp.Or(resultFor(m), &routerv1.PublishResult{Owner: "r1", Cursor: "s:a:1"}))
	}
	return resp, b.record(ctx, req)
}

func (b *backend) Disconnect(ctx context.Context, req *routerv1.DisconnectRequest) (*routerv1.DisconnectResponse, error) {
	return &routerv1.DisconnectResponse{Connections: 2, Edges: 1}, b.record(ctx, req)
}

func (b *backend) CloseChannels(ctx context.Context, req *routerv1.CloseChannelsRequest) (*routerv1.CloseChannelsResponse, error) {
	return &routerv1.CloseChannelsResponse{Channels: 2, Edges: 1}, b.record(ctx, req)
}

func (b *backend) Subscribe(req *routerv1.SubscribeRequest, stream routerv1.RouterService_SubscribeServer) error {
	fails := b.record(stream.Context(), req)
	if b.ended != nil {
		defer close(b.ended) // also if the client disconnects during the steps
	}
	for _, s := range b.steps {
		if err := stream.Send(s); err != nil {
			return err
		}
	}
	if b.ended != nil {
		<-stream.Context().Done()
	}
	return fails
}

// site is a running API server.
type site struct {
	url  string
	stop func() error // stops the server and waits for its end
}

// serve runs the API until the test ends.
func serve(t *testing.T, b *backend) *site {
	t.Helper()
	return serveWith(t, b, rpc.Security{})
}

func serveWith(t *testing.T, b *backend, access httpapi.Access) *site {
	t.Helper()
	listener, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	server, err := httpapi.New(listener, httpapi.Services{Router: b, Ordered: new(orderedSite), Presence: presences{backend: b}, Requests: b.budget}, telemetry.Nop(), access, grpccall.Chain{})
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- server.Run(ctx) }()
	stop := sync.OnceValue(func() error {
		cancel()
		return <-done
	})
	t.Cleanup(func() {
		if err := stop(); err != nil {
			t.Error(err)
		}
	})
	return &site{"http://" + listener.Addr().String(), stop}
}

// request sends a request. call is "METHOD /path"; headers are pairs of name and value.
func (s *site) request(ctx context.Context, t *testing.T, call, body string, headers ...string) *http.Response {
	t.Helper()
	method, path, _ := strings.Cut(call, " ")
	req, err := http.NewRequestWithContext(ctx, method, s.url+path, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	for i := 0; i < len(headers); i += 2 {
		req.Header.Set(headers[i], headers[i+1])
	}
	req.Host = req.Header.Get("Host") // if it is empty, the host of the URL is used
	client := http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
	resp, err := client.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = resp.Body.Close() })
	return resp
}

// call sends a request and returns the status and the body of the response.
func (s *site) call(t *testing.T, method, path, body string, headers ...string) (int, string) {
	t.Helper()
	resp := s.request(t.Context(), t, method+" "+path, body, headers...)
	text, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	return resp.StatusCode, strings.TrimSpace(string(text))
}

// nextLine returns the next line of a stream that is not empty.
func nextLine(t *testing.T, r *bufio.Reader) string {
	t.Helper()
	for {
		line, err := r.ReadString('\n')
		if err != nil {
			t.Fatalf("%v after %q", err, line)
		}
		if line = strings.TrimSpace(line); line != "" {
			return line
		}
	}
}
