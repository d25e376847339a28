// Package httpapi serves skein.router.v1 and skein.presence.v1 as JSON over HTTP, for curl and for
// languages without gRPC. Each request calls its service as a function, through the same interceptors as at the
// public gRPC server. API keys, limits, metrics and traces are therefore the same for both. A connection that sends only
// small calls leaves net/http, see lanes.go.
//
// dispatcher.go has the paths. [OpenAPI] describes them; it is written by hand, because payloads and errors differ
// from the JSON form of the protos.
package httpapi

import (
	"context"
	_ "embed" // for OpenAPI
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sync/semaphore"

	"github.com/skein-mesh/skein/internal/grpccall"
	"github.com/skein-mesh/skein/internal/solo"
	"github.com/skein-mesh/skein/internal/steps"
	"github.com/skein-mesh/skein/internal/telemetry"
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

// Access checks API keys. rpc.Security implements it.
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
	s := &Server{listener: listener, tel: tel, services: services}
	functions := grpccall.NewFunctions(chain, tel)
	routerv1.RegisterRouterServiceServer(functions, services.Router)
	presencev1.RegisterPresenceServiceServer(functions, services.Presence)

	refusals, err := newRefusalLog(tel, services.Steps)
	if err != nil {
		return nil, err
	}

	s.screen = &screen{steps: services.Steps, access: access, hosts: tel.Hosts, local: services.LocalOnly, budget: services.Requests, large: semaphore.NewWeighted(largeBodies)}
	d := &dispatcher{
		functions: functions, screen: s.screen, unrouted: unrouted(s.screen),
		ordered: &ordered{checks: chain.Direct(tel), service: services.Ordered, refusals: refusals},
	}
	s.screen.next = traced(d, tel.TracerProvider(), tel.Tracer.Records)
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

// Run serves requests until ctx ends. Requests in flight then have one second to finish.
// End subscriptions earlier, because open streams are interrupted after this second.
func (s *Server) Run(ctx context.Context) error {
	s.tel.Log.InfoContext(ctx, "HTTP API", "http", s.listener.Addr().String())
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
