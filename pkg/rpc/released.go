package rpc

import (
	"google.golang.org/grpc"

	"github.com/skein-mesh/skein/internal/grpccall"
	"github.com/skein-mesh/skein/pkg/apikey"
	"github.com/skein-mesh/skein/pkg/telemetry"
)

// Direct returns what a server with [Security.Gate] does around a unary call, for requests of
// another protocol that call the service as a function: metrics, the log of errors, and the check
// of the key. The context needs the incoming metadata and the peer. The caller records the span.
//
// Deprecated: Call the service through a gRPC server with the options of [Security.Gate].
func (s Security) Direct(rules apikey.Rules, tel *telemetry.Telemetry) grpc.UnaryServerInterceptor {
	var links []grpc.ServerOption
	if s.refusals != nil {
		links = append(links, grpccall.Unary(s.keys.Gate(rules, s.tls != nil, s.refusals).Unary))
	}
	chain, _ := grpccall.NewChain(links...) // it rejects only options that are no links
	return chain.Direct(tel)
}
