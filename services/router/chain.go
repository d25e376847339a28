package router

import (
	"context"
	"slices"

	"google.golang.org/grpc"
	"google.golang.org/grpc/status"

	"github.com/skein-mesh/skein/internal/grpccall"
	"github.com/skein-mesh/skein/pkg/rpc"
	"github.com/skein-mesh/skein/services/router/internal/entrance"
)

// newChain returns what each call passes before it reaches its service, in that order. It is the only
// such list: the gRPC port, the HTTP gateway and direct HTTP publishes all use it. Package entrance says
// what each link demands of a method.
func (r *Router) newChain(publishes *entrance.PublishStep) (grpccall.Chain, error) {
	return grpccall.NewChain(slices.Concat(
		// The HTTP API counts its own failures, because most of them never reach the chain.
		[]grpc.ServerOption{grpccall.PortOnly(grpccall.Unary(publishes.Unary))},
		r.deps.Security.Server(entrance.Access()),
		[]grpc.ServerOption{
			grpccall.Stream(r.trackStream),
			grpccall.CheckAddressee(r.deps.Membership.Self().ID),
			rpc.Audited(r.deps.Telemetry.Log, entrance.IsAudited),
			grpccall.Unary(r.awaitFleet),
			grpccall.Unary(r.split.Unary),
			grpccall.Stream(r.split.Stream),
			grpccall.Unary(publishes.Results),
		},
	)...)
}

// awaitFleet is a [grpc.UnaryServerInterceptor] that delays the methods that need the fleet.
func (r *Router) awaitFleet(
	ctx context.Context, req any, info *grpc.UnaryServerInfo, handle grpc.UnaryHandler,
) (any, error) {
	if entrance.NeedsFleet(info.FullMethod) {
		select {
		case <-r.started:
		case <-ctx.Done():
			return nil, status.FromContextError(ctx.Err()).Err()
		}
	}
	return handle(ctx, req)
}
