package handlers

import (
	"google.golang.org/grpc"
)

// DialOptions returns the options for [Dial] that send [Config.Headers] to gRPC backends.
//
// Deprecated: Set [Deps.DialWith], whose headers follow reloads.
func (c Config) DialOptions() ([]grpc.DialOption, error) {
	headers, err := c.headers()
	fixed := metadataOf(headers)
	if len(fixed) == 0 {
		return nil, err
	}
	return []grpc.DialOption{grpc.WithPerRPCCredentials(sentMetadata(func() map[string]string { return fixed }))}, nil
}
