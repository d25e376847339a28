package router

import (
	"context"
	"slices"

	"google.golang.org/grpc"
	"google.golang.org/grpc/status"

	"github.com/skein-mesh/skein/internal/grpccall"
	"github.com/skein-mesh/skein/internal/rpc"
	"github.com/skein-mesh/skein/services/router/internal/entrance"
)

// newChain returns what each call passes before it reaches its service, in that order. It is the only
// such list: the gRPC port and the HTTP API both use it. Package entrance says
// what each link demands of a method.
//
// A response passes the links in reverse, so each link sees the errors and warnings of those after it. That is why
// publishes are counted for skein doctor at both ends of the list.
func (r *Router) newChain(publishes *entrance.PublishStep) (grpccall.Chain, error) {
	return grpccall.NewChain(slices.Concat(
		// This link counts failed publishes, and comes first so that it also sees those with a wrong API key.
		// The HTTP API counts its own failures, because most of them never reach the chain.
		[]grpc.ServerOption{grpccall.PortOnly(grpccall.Unary(publishes.Unary))},
		r.deps.Security.Server(entrance.Access()),
		[]grpc.ServerOption{
			grpccall.Stream(r.trackStream),
			grpccall.CheckAddressee(r.deps.Membership.Self().ID),
			rpc.Audited(r.deps.Telemetry.Log, entrance.IsAudited),
			grpccall.Unary(r.awaitFleet),

			// This link precedes the others that warn, so that it sees their warnings, which matter more.
			grpccall.Unary(entrance.WarnOfOverflow(r.topics)),

			// In a split, the edges serve other routers than those that this one knows. The guard then rejects the
			// calls of backends, or adds a warning to their responses.
			grpccall.Unary(r.split.Unary),
			grpccall.Stream(r.split.Stream),

			// This link counts the messages of successful calls. It must not see the warnings of the guard, which it
			// would mistake for those about a topic without a namespace.
			grpccall.Unary(publishes.Results),
		},
	)...)
}

// awaitFleet is a [grpc.UnaryServerInterceptor] that delays the methods that need the fleet. They wait until
// this router has joined it, or has tried for [JoinTime].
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
