package router

import (
	"slices"

	"google.golang.org/grpc"

	"github.com/skein-mesh/skein/internal/callchain"
	"github.com/skein-mesh/skein/internal/meshcall"
	"github.com/skein-mesh/skein/pkg/rpc"
)

// newChain returns what each call passes before it reaches its service, in that order. It is the only
// such list: the gRPC port, the HTTP gateway and direct HTTP publishes all use it. [methods] says
// what each link demands of a method.
func (r *Router) newChain(publishes *publishStep) (callchain.Chain, error) {
	return callchain.New(slices.Concat(
		// The HTTP API counts its own publishes, because most of its failures never reach the chain.
		[]grpc.ServerOption{callchain.PortOnly(callchain.Unary(publishes.unary))},
		r.deps.Security.Server(access()),
		[]grpc.ServerOption{
			callchain.Stream(r.trackStream),
			meshcall.CheckAddressee(r.deps.Membership.Self().ID),
			rpc.Audited(r.deps.Telemetry.Log, isAudited),
			callchain.Unary(r.awaitFleet),
			callchain.Unary(r.split.unary),
			callchain.Stream(r.split.stream),
		},
	)...)
}
