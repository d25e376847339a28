package router

import (
	"slices"

	"google.golang.org/grpc"

	"github.com/skein-mesh/skein/internal/grpccall"
	"github.com/skein-mesh/skein/pkg/rpc"
)

// newChain returns what each call passes before it reaches its service, in that order. It is the only
// such list: the gRPC port, the HTTP gateway and direct HTTP publishes all use it. [methods] says
// what each link demands of a method.
func (r *Router) newChain(publishes *publishStep) (grpccall.Chain, error) {
	return grpccall.NewChain(slices.Concat(
		// The HTTP API counts its own publishes, because most of its failures never reach the chain.
		[]grpc.ServerOption{grpccall.PortOnly(grpccall.Unary(publishes.unary))},
		r.deps.Security.Server(access()),
		[]grpc.ServerOption{
			grpccall.Stream(r.trackStream),
			grpccall.CheckAddressee(r.deps.Membership.Self().ID),
			rpc.Audited(r.deps.Telemetry.Log, isAudited),
			grpccall.Unary(r.awaitFleet),
			grpccall.Unary(r.split.unary),
			grpccall.Stream(r.split.stream),
		},
	)...)
}
