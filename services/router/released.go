package router

import (
	"context"
	"net"

	"github.com/skein-mesh/skein/pkg/cluster"
)

// ListenHTTP listens on the address of the HTTP API. It returns nil if the API is
// disabled.
//
// Deprecated: Use [daemon.Daemon.Listen], which also limits the connections.
func (c Config) ListenHTTP(ctx context.Context) (net.Listener, error) {
	if c.HTTP == "" {
		return nil, nil
	}
	return cluster.Listen(ctx, "http", c.HTTP)
}
