// Package handlers forwards calls of edges to backends. Edges pass the calls of
// skein.handler.v1 to a router. The router calls the handler of the topic's namespace, or the connect
// handler for new sockets. A handler is a gRPC target or an HTTP URL.
//
// Edges do not call backends directly for two reasons: a backend has connections only
// from the routers, which are fewer than the edges, and timeouts, retries, the circuit
// breaker and the validation of responses are in one place.
//
// Each backend has its own connection and its own scheduler (package schedule), so that a
// slow backend does not delay calls to other backends.
//
// The router publishes the broadcasts of a response, so that they survive the sender's edge.
//
// A call begins in [Proxy.Serve], which selects its route (routes.go). It waits for the scheduler (call.go), is sent
// (attempts.go), and has its response validated (check.go). The broadcasts of a push are then published (push.go).
// A push first waits for the open call of its channel or its key (order.go). It may stay open after its timeout
// (overtime.go), and its result is then kept for a retry (kept.go).
//
// Terms:
//
//   - A target is the configured address of a handler, and a backend is the application behind it.
//   - A ticket describes a call to the scheduler. A place is the scheduler's permission to have one request open.
//   - A late call is a push that is open after its timeout. Overtime is the extra time for which it may stay open.
//   - A push with a key (an idempotency key) is retried by its client. A plain push has no key, and is not retried.
//   - A receipt tells the edge how publishing went, and names the owners: the routers that ordered the broadcasts.
//   - The gate counts the running calls, and refuses new ones once the router stops (stop.go).
//   - A move is a planned reconnect of a client to another edge, which repeats its connect and its joins.
//   - A finding is a problem that the command skein doctor shows to operators.
package handlers

import (
	"context"
	"crypto/tls"
	"log/slog"
	"time"

	"go.opentelemetry.io/otel/metric"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/skein-mesh/skein/internal/callstream"
	"github.com/skein-mesh/skein/internal/descriptors"
	"github.com/skein-mesh/skein/internal/loglimit"
	"github.com/skein-mesh/skein/internal/namespace"
	"github.com/skein-mesh/skein/internal/tlsfiles"
	adminv1 "github.com/skein-mesh/skein/proto/gen/skein/admin/v1"
	handlerv1 "github.com/skein-mesh/skein/proto/gen/skein/handler/v1"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
)

// DefaultWaitBytes is the default of [Config.WaitBytes].
const DefaultWaitBytes = 32 << 20

// Config of a proxy.
type Config struct {
	namespace.Settings

	Calls      int      // maximum number of open requests to one target, unless a namespace states it; 0 if omitted
	WaitBytes  int      // maximum size of the calls that wait for one target; 0 for the default
	Secrets    []string // sign the requests to HTTP handlers
	Headers    []string // "Name: value" for all requests
	FinalSlash bool     // the paths of HTTP handlers end with a slash
	SecretFile string   // has further secrets; empty for none

	EndAtTimeout bool // no push stays open after its timeout
}

// Deps are the dependencies of a proxy.
type Deps struct {
	// Dial connects to a gRPC backend, see [Dial]. The option sends the current headers.
	Dial func(target string, headers grpc.DialOption) (*grpc.ClientConn, error)

	TLS     func() *tls.Config   // for https:// handlers; nil trusts the system's CAs
	Limiter *descriptors.Limiter // counts the connections to HTTP handlers; nil for no limit
	Meter   metric.Meter
	Log     *slog.Logger
	// Certificates describes the files behind TLS and Dial; nil for none.
	Certificates func() []tlsfiles.Expiry
	// Publish publishes a broadcast of a handler with its keys. It calls done once,
	// with the owner of the topic or an error of package channel.
	Publish func(ctx context.Context, b *meshv1.Broadcast, keys callstream.Keys, done func(owner string, err error))
	// Delivery returns the last delivery that this router has queued for an edge, or nil. It may be nil.
	Delivery func(edge string) *meshv1.Position
	// Routes returns the current routes. Calls in flight finish with their backend, and a connection
	// stays while its target has calls or is configured.
	Routes func() *Routes
}

// Proxy passes the calls of edges and presence instances to backends. All methods may be called
// concurrently; Run may be called once.
//
// After DEADLINE_EXCEEDED, UNAVAILABLE and RESOURCE_EXHAUSTED the client can try again.
// INTERNAL means that the backend failed or sent an invalid response,
// FAILED_PRECONDITION that no backend is configured, and CANCELLED that the edge
// cancelled the call.
type Proxy struct {
	handlerv1.UnimplementedEventServiceServer

	// Static after construction.
	routes   func() *Routes
	backends *backends
	metrics  *metrics
	mistakes *recentMistakes

	// These are static too.
	publish func(ctx context.Context, b *meshv1.Broadcast, keys callstream.Keys, done func(owner string, err error))
	// broadcastCounter is set by [Proxy.CountBroadcasts], before the first call.
	broadcastCounter func(ctx context.Context, topic, warning string) (done func(error)) // may be nil
	delivery         func(edge string) *meshv1.Position                                  // may be nil
	log              *slog.Logger
	certificates     func() []tlsfiles.Expiry // nil for none

	// Each of these has its own lock.
	gate          gate
	pushes        pushOrder
	unansweredLog loglimit.Limiter
}

// New returns a proxy. It connects to a backend at the first call or health check.
func New(deps Deps) (*Proxy, error) {
	mistakes := &recentMistakes{log: deps.Log, recent: map[sightingKey]*sightings{}}
	all := &backends{deps: deps, mistakes: mistakes, byTarget: map[string]*heldBackend{}}
	m, err := newMetrics(deps.Meter, all.has)
	if err != nil {
		return nil, err
	}

	p := &Proxy{
		routes:       deps.Routes,
		metrics:      m,
		mistakes:     mistakes,
		backends:     all,
		publish:      deps.Publish,
		delivery:     deps.Delivery,
		log:          deps.Log,
		certificates: deps.Certificates,
	}
	p.gate.stopping = make(chan struct{})
	return p, p.observe(deps.Meter)
}

// Run checks the health of the backends until ctx ends, and then closes the connections
// to them. Call [Proxy.Finish] first: calls in flight fail, and later calls return
// UNAVAILABLE.
func (p *Proxy) Run(ctx context.Context) error {
	p.backends.run(ctx)
	return nil
}

// Findings describes the backends that fail, and the responses that are probably mistakes, for operators.
func (p *Proxy) Findings() []*adminv1.Finding {
	return append(p.backends.findings(), p.mistakes.findings()...)
}

// Serve implements [callstream.Handler].
func (p *Proxy) Serve(ctx context.Context, edge *callstream.Call, extendWait func()) (err error) {
	routes := p.routes()
	c := call{Proxy: p, edge: edge, extendWait: extendWait}

	switch req := edge.Request.(type) {
	case *handlerv1.PushRequest:
		c.route = routes.topic(callstream.Push, req.GetCaller().GetTopic())
		edge.Response, edge.Receipt, err = c.push(ctx, req)
	case *handlerv1.JoinRequest:
		c.route = routes.join(req.GetCaller().GetTopic(), edge.Namespace)
		err = c.join(ctx)
	case *handlerv1.LeaveRequest:
		c.route = routes.topic(callstream.Leave, req.GetCaller().GetTopic())
		err = c.leave(ctx)
	case *handlerv1.ConnectRequest:
		c.route = routes.connect(callstream.Connect)
		err = c.forward(ctx, &handlerv1.ConnectResponse{})
	case *handlerv1.CheckOriginRequest:
		c.route = routes.connect(callstream.CheckOrigin)
		err = c.forward(ctx, &handlerv1.CheckOriginResponse{})
	case *handlerv1.HandleEventsRequest:
		c.route = routes.events()
		err = c.events(ctx)
	default:
		err = status.Errorf(codes.Unimplemented, "%s is no call of a handler", edge.Method)
	}

	if err == nil {
		p.mistakes.add(ctx, mistakeIn(edge.Response), c.source())
	}
	return err
}

func (c call) join(ctx context.Context) error {
	resp := &handlerv1.JoinResponse{}
	err := c.forward(ctx, resp)
	if rejection := resp.GetRejection(); rejection != nil && resp.GetReply() == nil {
		resp.Reply = reasonPayload(rejection)
	}
	return err
}

// HandleEvents implements skein.handler.v1. Presence instances call it.
func (p *Proxy) HandleEvents(
	ctx context.Context, req *handlerv1.HandleEventsRequest,
) (*handlerv1.HandleEventsResponse, error) {
	c := &callstream.Call{Request: req}
	if deadline, limited := ctx.Deadline(); limited {
		c.Timeout = max(time.Until(deadline), 1)
	}
	if err := p.Serve(ctx, c, func() {}); err != nil {
		return nil, err
	}

	resp, _ := c.Response.(*handlerv1.HandleEventsResponse)
	return resp, nil
}
