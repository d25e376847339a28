package callout

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"net"
	"slices"
	"sync"
	"testing"
	"time"

	"go.opentelemetry.io/otel/attribute"
	sdkmetric "go.opentelemetry.io/otel/sdk/metric"
	"go.opentelemetry.io/otel/sdk/metric/metricdata"
	"google.golang.org/grpc"
	"google.golang.org/grpc/status"
	"google.golang.org/grpc/test/bufconn"

	"github.com/skein-mesh/skein/internal/callstream"
	"github.com/skein-mesh/skein/internal/cluster"
	"github.com/skein-mesh/skein/internal/namespace"
	"github.com/skein-mesh/skein/internal/rpc"
	"github.com/skein-mesh/skein/internal/telemetry"
	"github.com/skein-mesh/skein/internal/testkit"
	handlerv1 "github.com/skein-mesh/skein/proto/gen/skein/handler/v1"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
	"github.com/skein-mesh/skein/services/edge/internal/protocol"
)

// router is a fake router. It accepts calls without a configured response.
type router struct {
	before  func(ctx context.Context, topic string) error // called before every response
	join    *handlerv1.JoinResponse
	push    *handlerv1.PushResponse
	connect *handlerv1.ConnectResponse

	mu       sync.Mutex // guards the fields below
	requests []any      // in their order
}

func (r *router) enter(ctx context.Context, topic string, req any) error {
	r.mu.Lock()
	r.requests = append(r.requests, req)
	r.mu.Unlock()
	if r.before == nil {
		return nil
	}
	return r.before(ctx, topic)
}

// take returns the requests since the last call.
func (r *router) take() []any {
	r.mu.Lock()
	defer r.mu.Unlock()
	requests := r.requests
	r.requests = nil
	return requests
}

func (r *router) Join(ctx context.Context, req *handlerv1.JoinRequest) (*handlerv1.JoinResponse, error) {
	if err := r.enter(ctx, req.GetCaller().GetTopic(), req); err != nil || r.join == nil {
		return &handlerv1.JoinResponse{}, err
	}
	return r.join, nil
}

func (r *router) Push(ctx context.Context, req *handlerv1.PushRequest) (*handlerv1.PushResponse, error) {
	if err := r.enter(ctx, req.GetCaller().GetTopic(), req); err != nil || r.push == nil {
		return &handlerv1.PushResponse{}, err
	}
	return r.push, nil
}

func (r *router) Leave(ctx context.Context, req *handlerv1.LeaveRequest) (*handlerv1.LeaveResponse, error) {
	return &handlerv1.LeaveResponse{}, r.enter(ctx, req.GetCaller().GetTopic(), req)
}

func (r *router) Connect(ctx context.Context, req *handlerv1.ConnectRequest) (*handlerv1.ConnectResponse, error) {
	if err := r.enter(ctx, "", req); err != nil || r.connect == nil {
		return &handlerv1.ConnectResponse{}, err
	}
	return r.connect, nil
}

func (r *router) CheckOrigin(ctx context.Context, req *handlerv1.CheckOriginRequest) (*handlerv1.CheckOriginResponse, error) {
	return &handlerv1.CheckOriginResponse{}, r.enter(ctx, "", req)
}

func (r *router) Serve(ctx context.Context, c *callstream.Call, _ func()) (err error) {
	switch req := c.Request.(type) {
	case *handlerv1.JoinRequest:
		c.Response, err = r.Join(ctx, req)
	case *handlerv1.PushRequest:
		c.Response, err = r.Push(ctx, req)
	case *handlerv1.LeaveRequest:
		c.Response, err = r.Leave(ctx, req)
	case *handlerv1.ConnectRequest:
		c.Response, err = r.Connect(ctx, req)
	case *handlerv1.CheckOriginRequest:
		c.Response, err = r.CheckOrigin(ctx, req)
	}
	if errors.Is(err, context.DeadlineExceeded) {
		return status.FromContextError(err).Err()
	}
	return err
}

func (*router) Stopping() <-chan struct{} { return nil }

// stuck waits until the call is cancelled.
func stuck(ctx context.Context, _ string) error {
	<-ctx.Done()
	return context.Cause(ctx)
}

// world runs a callout and routers on an in-memory network, in virtual time.
type world struct {
	*Callout

	t      *testing.T
	log    bytes.Buffer
	reader *sdkmetric.ManualReader
	stop   func() // returns when the callout has stopped

	mu        sync.Mutex // guards the fields below
	owner     string
	members   []cluster.Member
	listeners map[string]*bufconn.Listener
	servers   map[string]*grpc.Server
}

// oneCall is the largest [Config.WaitBytes] that passes on one call at a time.
const oneCall = 2*callMemory - 1

func defaults() Config {
	return Config{
		Edge: "e1", Incarnation: 35, ConnectInfo: Parts(), ConnectTimeout: namespace.DefaultTimeout,
		WaitBytes: DefaultWaitBytes,
	}
}

func inWorld(t *testing.T, cfg Config, test func(t *testing.T, w *world)) {
	t.Helper()
	testkit.Bubble(t, func(t *testing.T) {
		w := &world{t: t, reader: sdkmetric.NewManualReader(), listeners: map[string]*bufconn.Listener{}, servers: map[string]*grpc.Server{}}
		var err error
		w.Callout, err = New(cfg, Deps{
			Routers: w, FlushUntil: func(_ []string, _ *meshv1.Position, done func()) { done() },
			Dial: w.dial, Log: slog.New(slog.NewTextHandler(&w.log, nil)),
			Meter: sdkmetric.NewMeterProvider(sdkmetric.WithReader(w.reader)).Meter("test"),
		})
		if err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithCancel(context.Background())
		ended := make(chan error, 1)
		go func() { ended <- w.Run(ctx) }()
		w.stop = sync.OnceFunc(func() {
			cancel()
			if err := <-ended; err != nil {
				t.Error(err)
			}
		})
		test(t, w)
		w.stop()
		for _, s := range w.servers {
			s.Stop()
		}
	})
}

// Routers implements [Routers].
func (w *world) Routers() []cluster.Member {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.Clone(w.members)
}

// Owner implements [Routers].
func (w *world) Owner(string) string {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.owner
}

func (w *world) dial(address string) (*grpc.ClientConn, error) {
	return rpc.Dial("passthrough:///"+address, grpc.WithContextDialer(func(ctx context.Context, address string) (net.Conn, error) {
		w.mu.Lock()
		l := w.listeners[address]
		w.mu.Unlock()
		if l == nil {
			return nil, errors.New("connection refused")
		}
		return l.DialContext(ctx)
	}))
}

// know adds a router that does not listen. The first router is the owner.
func (w *world) know(id string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.owner == "" {
		w.owner = id
	}
	w.members = append(w.members, cluster.Member{ID: id, Role: cluster.RoleRouter, State: cluster.StateReady, Address: id + ":1"})
}

// serve adds a router that listens.
func (w *world) serve(id string, r *router, options ...grpc.ServerOption) *router {
	l, s := bufconn.Listen(1<<20), rpc.NewServer(telemetry.Nop(), slog.New(slog.DiscardHandler), options...)
	if r != nil {
		meshv1.RegisterHandlerCallServiceServer(s, callstream.NewServer(r, telemetry.Nop()))
	}
	w.mu.Lock()
	w.listeners[id+":1"], w.servers[id] = l, s
	w.mu.Unlock()
	go s.Serve(l)
	w.know(id)
	return r
}

// forget removes a router from the list.
func (w *world) forget(id string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.members = slices.DeleteFunc(w.members, func(m cluster.Member) bool { return m.ID == id })
}

func (w *world) open() int {
	w.routers.mu.Lock()
	defer w.routers.mu.Unlock()
	return len(w.routers.conns)
}

func (w *world) running() int { // jobs of all namespaces
	w.Callout.mu.Lock()
	defer w.Callout.mu.Unlock()
	n := 0
	for _, s := range w.pools {
		for _, l := range []*pool{s.calls, s.leaves} {
			l.mu.Lock()
			n += l.working
			l.mu.Unlock()
		}
	}
	return n
}

// outcomes returns the number of completed calls by "method outcome", and the current
// calls under "waiting" and "in_flight".
func (w *world) outcomes() map[string]int64 {
	w.t.Helper()
	var all metricdata.ResourceMetrics
	if err := w.reader.Collect(w.t.Context(), &all); err != nil {
		w.t.Fatal(err)
	}
	found := map[string]int64{}
	for _, m := range all.ScopeMetrics[0].Metrics {
		sum, _ := m.Data.(metricdata.Sum[int64])
		for _, p := range sum.DataPoints {
			label := func(key attribute.Key) string { v, _ := p.Attributes.Value(key); return v.AsString() }
			switch {
			case m.Name == "skein.edge.handler.calls":
				found[label("method")+" "+label("outcome")] += p.Value
			case p.Value != 0:
				found[m.Name[len("skein.edge.handler."):]] += p.Value
			}
		}
	}
	return found
}

func room(topics string) *namespace.Namespace {
	n := &namespace.Namespace{Topics: topics, Join: namespace.JoinHandler, Push: namespace.PushHandler, Handler: "chat:1", Timeout: 2 * time.Second}
	n.SetDefaults()
	return n
}

// result is the result of a call.
type result[Result any] struct {
	answer Result
	err    error
	took   time.Duration
}

func (w *world) join(ns *namespace.Namespace, topic string) <-chan result[protocol.JoinResponse] {
	came, began := make(chan result[protocol.JoinResponse], 2), time.Now()
	w.Join(ns, protocol.Caller{Topic: topic, Connection: 7}, protocol.Payload{Data: []byte("{}")}, func(a protocol.JoinResponse, err error) {
		came <- result[protocol.JoinResponse]{a, err, time.Since(began)}
	})
	return came
}

func (w *world) push(ns *namespace.Namespace, topic, event string) <-chan result[protocol.PushResponse] {
	came, began := make(chan result[protocol.PushResponse], 2), time.Now()
	w.Push(ns, protocol.Caller{Topic: topic, Connection: 7}, event, "1", protocol.Payload{Data: []byte("{}")}, func(a protocol.PushResponse, err error) {
		came <- result[protocol.PushResponse]{a, err, time.Since(began)}
	})
	return came
}

// expect checks the result of a call. There must be exactly one.
func expect[Result any](t *testing.T, came <-chan result[Result], err error, took time.Duration) {
	t.Helper()
	r := <-came
	if !errors.Is(r.err, err) || err != nil && r.err.Error() != err.Error() || r.took != took {
		t.Errorf("got %v after %s, want %v after %s", r.err, r.took, err, took)
	}
	if len(came) != 0 {
		t.Error("there are two results")
	}
}
