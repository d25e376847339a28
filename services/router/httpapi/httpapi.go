// Package httpapi serves skein.router.v1 and skein.presence.v1 as JSON over HTTP, for curl and for
// languages without gRPC. Each request calls its service as a function, through the same interceptors as at the
// public gRPC server. API keys, limits, metrics and traces are therefore the same for both. Streams pass them in a
// gRPC server in memory. A connection that sends only small calls leaves net/http, see lanes.go.
//
// The paths are generated from the protos, except that of ordered.go. [OpenAPI] describes them; it is written by
// hand, because payloads and errors differ from the JSON form of the protos.
package httpapi

import (
	"context"
	_ "embed" // for OpenAPI
	"errors"
	"fmt"
	"log/slog"
	"math"
	"net"
	"net/http"
	"time"

	"github.com/grpc-ecosystem/grpc-gateway/v2/runtime"
	"golang.org/x/sync/errgroup"
	"golang.org/x/sync/semaphore"
	"google.golang.org/grpc"
	"google.golang.org/grpc/test/bufconn"
	"google.golang.org/protobuf/proto"

	"github.com/skein-mesh/skein/internal/grpccall"
	"github.com/skein-mesh/skein/internal/rpc"
	"github.com/skein-mesh/skein/internal/solo"
	"github.com/skein-mesh/skein/internal/steps"
	"github.com/skein-mesh/skein/internal/telemetry"
	"github.com/skein-mesh/skein/pkg/lifecycle"
	presencegateway "github.com/skein-mesh/skein/proto/gen/gateway/skein/presence/v1"
	routergateway "github.com/skein-mesh/skein/proto/gen/gateway/skein/router/v1"
	presencev1 "github.com/skein-mesh/skein/proto/gen/skein/presence/v1"
	routerv1 "github.com/skein-mesh/skein/proto/gen/skein/router/v1"
)

// OpenAPI describes the API, in JSON.
//
//go:embed openapi.json
var OpenAPI []byte

// MaxBody is the largest body of a request, in bytes.
const MaxBody = 8 << 20

// Timeouts of the HTTP server. The caller sets the timeout of a call.
const (
	headerTime = 5 * time.Second       // for the header to arrive
	bodyTime   = grpccall.ReadPatience // for the body to arrive
	idleTime   = 16 * time.Minute      // between two requests of a connection; longer than that of load balancers
	stopTime   = time.Second           // for requests in flight when the server stops
)

// Limits for the request body of a caller without a valid API key.
const (
	unknownBody = 64 << 10 // bytes
	unknownTime = 2 * time.Second
)

// maxHeader is the maximum size of the request headers, in bytes.
const maxHeader = 32 << 10

// memorySize is the buffer size of the in-memory connection in each direction, in bytes.
const memorySize = 1 << 20

// Access checks API keys. [rpc.Security] implements it.
type Access interface {
	// Open reports whether callers need no API key.
	Open() bool
	// Knows reports whether an Authorization header contains a configured key.
	Knows(authorization string) bool
}

// Server serves the API over HTTP.
type Server struct {
	listener net.Listener
	http     *http.Server
	grpc     *grpc.Server
	memory   *bufconn.Listener
	conn     *grpc.ClientConn // to grpc
	tel      *telemetry.Telemetry
	services Services
	screen   *screen
	lanes    *lanes
}

// Services are called by the API.
type Services struct {
	Router   routerv1.RouterServiceServer
	Ordered  routerv1.OutboxServiceServer // for /v1/publish/ordered
	Presence presencev1.PresenceServiceServer

	Steps     *steps.Recent    // counts the requests that fail; may be nil
	Requests  *grpccall.Budget // shared with gRPC; nil for no limit
	Solo      *solo.Process    // shortens the stop; nil in a fleet
	LocalOnly bool             // without API keys, requests that a proxy has forwarded are refused
}

// New returns a server of the services on listener. Call Run to start it. Each call passes chain. If no API keys are
// configured, the Host header of a request must be in tel.Hosts, see package hostcheck.
func New(
	listener net.Listener, services Services, tel *telemetry.Telemetry, access Access, chain grpccall.Chain,
) (*Server, error) {
	s := &Server{listener: listener, memory: bufconn.Listen(memorySize), tel: tel, services: services}
	// All callers share one connection, so a limit of streams per connection would
	// affect all of them.
	options := append(chain.Gateway(), grpc.MaxConcurrentStreams(math.MaxUint32))
	s.grpc = rpc.NewServer(tel.WithoutCallSpans(), tel.Log, options...)
	checks := chain.Direct(tel)
	functions := grpccall.NewFunctions(checks)
	for _, registrar := range []grpc.ServiceRegistrar{s.grpc, functions} {
		routerv1.RegisterRouterServiceServer(registrar, services.Router)
		presencev1.RegisterPresenceServiceServer(registrar, services.Presence)
	}

	refusals, err := newRefusalLog(tel, services.Steps)
	if err != nil {
		return nil, err
	}
	s.conn, err = rpc.Dial("passthrough:///router", grpc.WithContextDialer(
		func(ctx context.Context, _ string) (net.Conn, error) { return s.memory.DialContext(ctx) }))
	if err != nil {
		return nil, err
	}
	gateway, err := s.newHandler(s.conn)
	if err != nil {
		return nil, err
	}

	s.screen = &screen{steps: services.Steps, access: access, hosts: tel.Hosts, local: services.LocalOnly, budget: services.Requests, large: semaphore.NewWeighted(largeBodies)}
	c := &calls{functions: functions, gateway: gateway, codec: newCodec(lines()), screen: s.screen}
	c.ordered = &ordered{screen: s.screen, checks: checks, service: services.Ordered, codec: c.codec, refusals: refusals}
	s.screen.next = traced(c, tel.TracerProvider(), tel.Tracer.Records)
	s.screen.refuse = s.screen.tracedRefusals(tel)
	s.lanes = newLanes(s.screen, listener.Addr())
	s.http = &http.Server{
		Handler:           s.lanes,
		ConnContext:       withStreak,
		ReadHeaderTimeout: headerTime,
		IdleTimeout:       idleTime,
		MaxHeaderBytes:    maxHeader,
		ErrorLog:          slog.NewLogLogger(tel.Log.Handler(), slog.LevelDebug), // these are errors of callers
	}
	return s, nil
}

// newHandler returns the handler that converts HTTP requests to gRPC calls on conn.
func (s *Server) newHandler(conn grpc.ClientConnInterface) (http.Handler, error) {
	gateway := runtime.NewServeMux(
		runtime.WithMarshalerOption(runtime.MIMEWildcard, newCodec(lines())),
		runtime.WithMarshalerOption(eventStream, newCodec(events())),
		runtime.WithIncomingHeaderMatcher(noHeader),
		runtime.WithMetadata(sendTrace),
		runtime.WithOutgoingHeaderMatcher(noHeader),
		runtime.WithOutgoingTrailerMatcher(noHeader),
		runtime.WithErrorHandler(func(_ context.Context, _ *runtime.ServeMux, _ runtime.Marshaler, w http.ResponseWriter, r *http.Request, err error) {
			s.screen.fail(w, r, err)
		}),
		runtime.WithRoutingErrorHandler(func(_ context.Context, _ *runtime.ServeMux, _ runtime.Marshaler, w http.ResponseWriter, r *http.Request, code int) {
			s.screen.fail(w, r, misrouted(r, code))
		}),
		runtime.WithForwardResponseOption(unbuffered),
		runtime.WithWriteContentLength(),
		runtime.WithDisableChunkedEncoding(), // net/http does it
		runtime.WithDisableHTTPMethodOverride(),
		runtime.WithDisablePathLengthFallback(),
	)

	// The context is not used, because the gateway does not open the connection.
	if err := errors.Join(
		routergateway.RegisterRouterServiceHandlerClient(nil, gateway, routerv1.NewRouterServiceClient(conn)),         //nolint:staticcheck // see above
		presencegateway.RegisterPresenceServiceHandlerClient(nil, gateway, presencev1.NewPresenceServiceClient(conn)), //nolint:staticcheck // see above
	); err != nil {
		return nil, fmt.Errorf("gateway: %w", err)
	}

	mux := http.NewServeMux()
	mux.Handle("/", gateway)
	mux.HandleFunc("GET /openapi.json", func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		_, _ = w.Write(OpenAPI) // fails only if the client has disconnected
	})
	return mux, nil
}

// unbuffered asks proxies to pass each message of a stream on at once, and not to compress it. The gateway calls
// it before each message, and sends the headers with the first one.
func unbuffered(_ context.Context, w http.ResponseWriter, message proto.Message) error {
	switch message.(type) {
	case *routerv1.SubscribeResponse, *presencev1.WatchResponse:
		if h := w.Header(); h.Get("X-Accel-Buffering") == "" {
			h.Set("Cache-Control", "no-store, no-transform")
			h.Set("X-Accel-Buffering", "no") // for nginx
		}
	}
	return nil
}

// noHeader forwards no header. The gateway always forwards Authorization.
func noHeader(string) (string, bool) { return "", false }

// Run serves requests until ctx ends. Requests in flight then have one second to finish.
// End subscriptions earlier, because open streams are interrupted after this second.
func (s *Server) Run(ctx context.Context) error {
	defer s.conn.Close() //nolint:errcheck // the connection is not used any more
	s.tel.Log.InfoContext(ctx, "HTTP API", "http", s.listener.Addr().String())
	return lifecycle.Run(ctx,
		lifecycle.Func(func(ctx context.Context) error { return rpc.Serve(ctx, s.grpc, s.memory) }),
		lifecycle.Func(s.serve))
}

func (s *Server) serve(ctx context.Context) error {
	tasks, ctx := errgroup.WithContext(ctx)
	tasks.Go(func() error { return s.accept(s.listener) })
	tasks.Go(func() error { return s.accept(s.lanes) })

	<-ctx.Done()
	patience := stopTime
	if s.services.Solo != nil {
		patience = s.services.Solo.Patience
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), patience)
	defer cancel()

	tasks.Go(func() error {
		s.lanes.stop(ctx)
		return nil
	})
	if err := s.http.Shutdown(ctx); err != nil {
		_ = s.http.Close() // requests did not finish in time
	}
	return tasks.Wait()
}

func (s *Server) accept(listener net.Listener) error {
	if err := s.http.Serve(listener); !errors.Is(err, http.ErrServerClosed) {
		return fmt.Errorf("HTTP API: %w", err)
	}
	return nil
}
