// Package handlers forwards calls of edges to backends. Edges call skein.handler.v1 on
// a router. The router calls the handler of the topic's namespace, or the connect
// handler for new sockets. A handler is a gRPC target or an HTTP URL.
//
// Edges do not call backends directly for two reasons: a backend has connections only
// from the routers, which are fewer than the edges, and timeouts, retries, the circuit
// breaker and the validation of responses are in one place.
//
// Each backend has its own connection and its own limit of concurrent calls, so that a
// slow backend does not delay calls to other backends.
//
// The router publishes the broadcasts of a response, so that they survive the sender's edge.
package handlers

import (
	"context"
	"crypto/tls"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"time"

	"go.opentelemetry.io/otel/metric"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/skein-mesh/skein/internal/pushcall"
	"github.com/skein-mesh/skein/pkg/conf"
	"github.com/skein-mesh/skein/pkg/descriptors"
	"github.com/skein-mesh/skein/pkg/lifecycle"
	"github.com/skein-mesh/skein/pkg/namespace"
	"github.com/skein-mesh/skein/pkg/tlsfiles"
	adminv1 "github.com/skein-mesh/skein/proto/gen/skein/admin/v1"
	handlerv1 "github.com/skein-mesh/skein/proto/gen/skein/handler/v1"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
	"github.com/skein-mesh/skein/services/router/handlers/internal/webhook"
)

// DefaultCalls is the default of [Config.Calls].
const DefaultCalls = 1024

// Config of a proxy.
type Config struct {
	namespace.Settings

	Calls      int      // maximum number of concurrent calls to one target; further calls are rejected
	Secrets    []string // sign the requests to HTTP handlers
	Headers    []string // "Name: value" for all requests; gRPC connections need [Config.DialOptions]
	FinalSlash bool     // the paths of HTTP handlers end with a slash
}

// Deps are the dependencies of a proxy.
type Deps struct {
	Dial    func(target string) (*grpc.ClientConn, error) // see [Dial]
	TLS     func() *tls.Config                            // for https:// handlers; nil trusts the authorities of the system
	Limiter *descriptors.Limiter                          // counts the connections to HTTP handlers; nil for no limit
	Meter   metric.Meter
	Log     *slog.Logger
	// Certificates describes the files behind TLS and Dial; nil for none.
	Certificates func() []tlsfiles.Expiry
	// Publish publishes a broadcast of a handler with its keys. It calls done once,
	// with the owner of the topic or an error of package channel. Without it, edges publish.
	Publish func(ctx context.Context, b *meshv1.Broadcast, keys pushcall.Keys, done func(owner string, err error))
}

// Proxy implements skein.handler.v1 by calling backends. All methods may be called
// concurrently; Run may be called once.
//
// After DEADLINE_EXCEEDED, UNAVAILABLE and RESOURCE_EXHAUSTED the client can try again.
// INTERNAL means that the backend failed or sent an invalid response,
// FAILED_PRECONDITION that no backend is configured, and CANCELLED that the edge
// cancelled the call.
type Proxy struct {
	handlerv1.UnimplementedChannelHandlerServer
	handlerv1.UnimplementedEventServiceServer

	// Static after construction.
	namespaces     *namespace.Set
	backends       map[string]*backend // by target
	connectHandler string              // target; empty for none
	eventsHandler  string              // target; empty for none
	connectTimeout time.Duration
	metrics        *metrics
	publish        func(ctx context.Context, b *meshv1.Broadcast, keys pushcall.Keys, done func(owner string, err error))
	log            *slog.Logger
	certificates   func() []tlsfiles.Expiry // nil for none

	calls gate
}

// New returns a proxy. It connects to a backend at the first call or health check. cfg
// must be valid.
func New(cfg Config, deps Deps) (*Proxy, error) {
	set, err := namespace.NewSet(cfg.Effective())
	if err != nil {
		return nil, err
	}
	m, err := newMetrics(deps.Meter)
	if err != nil {
		return nil, err
	}
	p := &Proxy{
		namespaces: set, backends: map[string]*backend{},
		connectHandler: cfg.ConnectHandler, connectTimeout: cfg.ConnectTimeout, eventsHandler: cfg.EventsHandler, metrics: m,
		publish: deps.Publish, log: deps.Log, certificates: deps.Certificates,
	}
	secrets, err := cfg.secrets()
	if err != nil {
		return nil, err
	}
	headers, err := cfg.headers()
	if err != nil {
		return nil, err
	}
	for target, uses := range cfg.uses() {
		shown := conf.Redact(target)
		dial := func() (transport, error) {
			if base, ok := httpURL(target); ok {
				return webhook.New(base, webhook.Config{
					Secrets: secrets, Headers: headers, FinalSlash: cfg.FinalSlash, TLS: deps.TLS, Dial: deps.Limiter.Dial,
					Calls: cfg.Calls, MaxResponse: MaxResponse, Log: deps.Log.With("handler", shown),
				}), nil
			}
			conn, err := deps.Dial(target)
			return grpcTransport{conn, headers}, err
		}
		p.backends[target] = &backend{target: shown, dial: dial, limit: cfg.Calls, health: &backendHealth{target: shown, topics: uses, log: deps.Log}}
	}
	return p, nil
}

// Run checks the health of the backends until ctx ends, and then closes the connections
// to them. Call [Proxy.Finish] first: calls in flight fail, and later calls return
// UNAVAILABLE.
func (p *Proxy) Run(ctx context.Context) error {
	var watches []lifecycle.Component
	for _, b := range p.backends {
		watches = append(watches, lifecycle.Func(b.watch))
	}
	err := lifecycle.Run(ctx, watches...)
	for _, b := range p.backends {
		b.close()
	}
	return err
}

// Findings returns the backends that fail, for operators.
func (p *Proxy) Findings() []*adminv1.Finding {
	var all []*adminv1.Finding
	for _, target := range slices.Sorted(maps.Keys(p.backends)) {
		all = append(all, p.backends[target].health.findings()...)
		if f := p.backends[target].blocked(); f != nil {
			all = append(all, f)
		}
	}
	return all
}

// Connect implements skein.handler.v1.
func (p *Proxy) Connect(ctx context.Context, req *handlerv1.ConnectRequest) (*handlerv1.ConnectResponse, error) {
	return forward(ctx, p.connectRoute("connect"), req, client.Connect, response[handlerv1.ConnectRequest, handlerv1.ConnectResponse]{
		check: checkConnect,
		reject: func(r *handlerv1.Rejection) *handlerv1.ConnectResponse {
			return &handlerv1.ConnectResponse{Rejection: r}
		},
	})
}

// Join implements skein.handler.v1.
func (p *Proxy) Join(ctx context.Context, req *handlerv1.JoinRequest) (*handlerv1.JoinResponse, error) {
	resp, err := forward(ctx, p.topicRoute("join", req.GetCaller()), req, client.Join, response[handlerv1.JoinRequest, handlerv1.JoinResponse]{
		check:  checkJoin,
		reject: func(r *handlerv1.Rejection) *handlerv1.JoinResponse { return &handlerv1.JoinResponse{Rejection: r} },
	})
	if r := resp.GetRejection(); r != nil && resp.GetReply() == nil {
		resp.Reply = reasonPayload(r)
	}
	return resp, err
}

// Leave implements skein.handler.v1.
func (p *Proxy) Leave(ctx context.Context, req *handlerv1.LeaveRequest) (*handlerv1.LeaveResponse, error) {
	return forward(ctx, p.topicRoute("leave", req.GetCaller()), req, client.Leave, response[handlerv1.LeaveRequest, handlerv1.LeaveResponse]{})
}

// CheckOrigin implements skein.handler.v1.
func (p *Proxy) CheckOrigin(ctx context.Context, req *handlerv1.CheckOriginRequest) (*handlerv1.CheckOriginResponse, error) {
	return forward(ctx, p.connectRoute("check_origin"), req, client.CheckOrigin, response[handlerv1.CheckOriginRequest, handlerv1.CheckOriginResponse]{
		reject: func(r *handlerv1.Rejection) *handlerv1.CheckOriginResponse {
			return &handlerv1.CheckOriginResponse{Rejection: r}
		},
	})
}

// eventsTimeout is the time that a backend has for a batch of events.
const eventsTimeout = 10 * time.Second

// HandleEvents implements skein.handler.v1. Presence instances call it.
func (p *Proxy) HandleEvents(ctx context.Context, req *handlerv1.HandleEventsRequest) (*handlerv1.HandleEventsResponse, error) {
	r := route{calls: &p.calls, metrics: p.metrics, method: "events", backend: p.backends[p.eventsHandler], missing: "events_handler", timeout: eventsTimeout}
	return forward(ctx, r, req, client.HandleEvents, response[handlerv1.HandleEventsRequest, handlerv1.HandleEventsResponse]{})
}

// route selects the backend and the timeout of one call.
type route struct {
	calls   *gate
	metrics *metrics
	method  string
	backend *backend // nil if none is configured
	missing string   // the missing setting, if backend is nil
	timeout time.Duration
}

func (p *Proxy) connectRoute(method string) route {
	return route{
		calls: &p.calls, metrics: p.metrics, method: method, backend: p.backends[p.connectHandler],
		missing: "connect_handler", timeout: p.connectTimeout,
	}
}

func (p *Proxy) topicRoute(method string, c *handlerv1.Caller) route {
	r := route{calls: &p.calls, metrics: p.metrics, method: method}
	if n := p.namespaces.Of(c.GetTopic()); n != nil {
		r.backend, r.timeout = p.backends[n.Handler], n.Timeout
	}
	if r.backend == nil {
		r.missing = fmt.Sprintf("a handler for topic %q", c.GetTopic())
	}
	return r
}

// response defines how to handle the response of a method. Both fields may be nil.
type response[Req, Resp any] struct {
	check  func(*Req, *Resp) error          // reports why a response is invalid
	reject func(*handlerv1.Rejection) *Resp // returns the response that means a rejection
}

// forward calls the backend of a route. The call ends at the timeout of the route or at
// the deadline of ctx, whichever is earlier.
func forward[Req, Resp any](
	ctx context.Context, r route, req *Req,
	call func(client, context.Context, *Req, ...grpc.CallOption) (*Resp, error),
	handle response[Req, Resp],
) (*Resp, error) {
	if r.backend == nil {
		r.metrics.count(ctx, r.method, "", unconfigured)
		return nil, status.Errorf(codes.FailedPrecondition,
			"this router has no %s; configure the same namespaces for routers and edges", r.missing)
	}
	if !r.calls.enter() {
		return nil, errStopping
	}
	defer r.calls.leave()
	conn, err := r.backend.enter()
	if err != nil {
		outcome := outcomeOf(ctx, err)
		r.metrics.count(ctx, r.method, r.backend.target, outcome)
		r.backend.health.called(ctx, outcome, err)
		return nil, err
	}
	defer r.backend.leave()
	done := r.metrics.begin(ctx, r.method, r.backend.target)
	within, cancel := context.WithTimeout(ctx, r.timeout)
	defer cancel()
	resp, err := call(client{handlerv1.NewChannelHandlerClient(resending{conn, r.timeout}), handlerv1.NewEventServiceClient(conn)}, within, req)
	if r := rejectionOf(err); r != nil && handle.reject != nil {
		resp, err = handle.reject(r), nil
	}
	if err == nil && handle.check != nil {
		err = handle.check(req, resp)
	}
	outcome := outcomeOf(ctx, err)
	done(outcome)
	r.backend.health.called(ctx, outcome, err)
	if (outcome == crashed || outcome == invalidResponse) && handle.reject != nil { // no client waits for the other methods
		r.backend.health.crashed(err)
	}
	if err != nil {
		return nil, outcome.explain(r.backend.target, err)
	}
	return resp, nil
}
