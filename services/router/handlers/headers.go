package handlers

import (
	"context"
	"fmt"
	"strings"

	"google.golang.org/grpc"

	"github.com/skein-mesh/skein/services/router/handlers/internal/webhook"
)

func (c Config) headers() (webhook.Headers, error) {
	headers, err := webhook.ParseHeaders(c.Headers)
	if err != nil {
		return nil, fmt.Errorf("handler-headers: %w", err)
	}
	return headers, nil
}

// DialOptions returns the options for [Dial] that send [Config.Headers] to gRPC backends.
func (c Config) DialOptions() ([]grpc.DialOption, error) {
	headers, err := c.headers()
	fixed := fixedMetadata{}
	for name, values := range headers {
		if name != "Host" && name != "User-Agent" { // gRPC sets its own
			fixed[strings.ToLower(name)] = values[0]
		}
	}
	if len(fixed) == 0 {
		return nil, err
	}
	return []grpc.DialOption{grpc.WithPerRPCCredentials(fixed)}, nil
}

// fixedMetadata has the form of credentials, because these also reach the health checks that gRPC
// makes by itself.
type fixedMetadata map[string]string

// GetRequestMetadata implements credentials.PerRPCCredentials.
func (m fixedMetadata) GetRequestMetadata(context.Context, ...string) (map[string]string, error) {
	return m, nil
}

// RequireTransportSecurity implements credentials.PerRPCCredentials.
func (fixedMetadata) RequireTransportSecurity() bool { return false }
