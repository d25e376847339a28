package router

import (
	"context"
	"net"

	"google.golang.org/grpc"
	"google.golang.org/grpc/health"

	"github.com/skein-mesh/skein/pkg/rpc"
)

// innerServer serves the other services of the same process. They need the router after it has sent the
// backends away, and gRPC sends GOAWAY only to all connections of a server.
type innerServer struct {
	listener net.Listener
	server   *grpc.Server
	health   *health.Server
}

// newInnerServer returns nil in a fleet.
func newInnerServer(deps Deps, options []grpc.ServerOption) *innerServer {
	if deps.Solo == nil {
		return nil
	}
	s := &innerServer{listener: deps.Solo.Router}
	s.server, s.health = rpc.NewServerWithHealth(deps.Telemetry, deps.Telemetry.Log, options...)
	return s
}

// Run serves until ctx ends.
func (s *innerServer) Run(ctx context.Context) error { return rpc.Serve(ctx, s.server, s.listener) }

// servers are the gRPC servers of a router.
type servers struct{ *Router }

// RegisterService implements [grpc.ServiceRegistrar].
func (s servers) RegisterService(service *grpc.ServiceDesc, implementation any) {
	s.server.RegisterService(service, implementation)
	if s.inner != nil {
		s.inner.server.RegisterService(service, implementation)
	}
}

// closeAPI refuses further publishes of backends, because the only edge is about to close its connections.
// It returns when the edge has every publish that was acknowledged.
func (r *Router) closeAPI(ctx context.Context) {
	r.dismissCallers(ctx, 2*r.deps.Solo.Patience) // GOAWAY needs two round trips
	r.backends.Refuse()
	r.await(ctx, knowTime, r.backends.Idle)
	r.awaitEdges(ctx)
}
