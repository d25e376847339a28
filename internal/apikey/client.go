package apikey

import (
	"context"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
)

// Send returns a gRPC option that sends key with every call. The connection must be
// encrypted or stay on this machine; Send does not check this.
func Send(key string) grpc.DialOption {
	return grpc.WithPerRPCCredentials(credential{header: "Bearer " + key})
}

// credential is metadata for every call. gRPC only reads it.
type credential map[string]string

// GetRequestMetadata implements [google.golang.org/grpc/credentials.PerRPCCredentials].
func (c credential) GetRequestMetadata(context.Context, ...string) (map[string]string, error) {
	return c, nil
}

// RequireTransportSecurity implements
// [google.golang.org/grpc/credentials.PerRPCCredentials]. It returns false, because gRPC
// treats loopback connections as insecure.
func (credential) RequireTransportSecurity() bool { return false }

// Forward returns gRPC options that send the key of the current caller with each call. An
// instance without a certificate uses them to call other instances of the same service on
// behalf of its caller.
func Forward() []grpc.DialOption {
	return []grpc.DialOption{
		grpc.WithChainUnaryInterceptor(func(ctx context.Context, method string, req, reply any, cc *grpc.ClientConn, invoke grpc.UnaryInvoker, opts ...grpc.CallOption) error {
			return invoke(forward(ctx), method, req, reply, cc, opts...)
		}),
		grpc.WithChainStreamInterceptor(func(ctx context.Context, desc *grpc.StreamDesc, cc *grpc.ClientConn, method string, open grpc.Streamer, opts ...grpc.CallOption) (grpc.ClientStream, error) {
			return open(forward(ctx), desc, cc, method, opts...)
		}),
	}
}

func forward(ctx context.Context) context.Context {
	if key, ok := bearer(ctx); ok {
		return With(ctx, key)
	}
	return ctx
}

// With returns a context that sends key with each call. [Send] describes the requirements.
func With(ctx context.Context, key string) context.Context {
	return metadata.AppendToOutgoingContext(ctx, header, "Bearer "+key)
}
