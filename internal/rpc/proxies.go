package rpc

import (
	"context"
	"strings"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"

	"github.com/skein-mesh/skein/internal/hostcheck"
	"github.com/skein-mesh/skein/internal/steps"
)

// localOnly returns the options of a server that trusts its callers only because it listens on loopback.
// With insecure, the configuration states who may call, and a sidecar may forward the calls of services.
func (s Security) localOnly() []grpc.ServerOption {
	if s.refusals == nil || s.tls != nil || s.insecure {
		return nil
	}
	return checked(s.checkLocal)
}

// checkLocal refuses a forwarded call without a key. Health checks and xDS are calls of the proxy itself.
func (s Security) checkLocal(ctx context.Context, method string) error {
	headers, _ := metadata.FromIncomingContext(ctx)
	err := hostcheck.UnproxiedCall(headers)
	if err == nil || !strings.HasPrefix(method, "/skein.") || s.Knows(strings.Join(headers.Get("authorization"), ",")) {
		return nil
	}

	text := err.Error() + "; " + hostcheck.NeedsKey
	if from, ok := peer.FromContext(ctx); ok {
		s.refusals.Add(ctx, steps.RefusedNoKey, from.Addr.String(), "call refused", "method", method, "error", text)
	}
	return status.Error(codes.Unauthenticated, text)
}
