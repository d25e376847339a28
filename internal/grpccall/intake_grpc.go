package grpccall

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"

	"google.golang.org/grpc"
	"google.golang.org/grpc/encoding"
)

// Registrar returns a registrar for server. The requests of its unary methods count until their
// calls return. Interceptors could not do that, because they run after a request was read.
func (b *Budget) Registrar(server grpc.ServiceRegistrar) grpc.ServiceRegistrar {
	return registrar{server, b, NewCodec()}
}

// SmallWindow returns an option with which a request that waits stays with its sender, so that many more
// can wait. It would slow down the streams of a fleet. Call it before the first request.
func (b *Budget) SmallWindow() grpc.ServerOption {
	const least = 64 << 10 // grpc-go ignores smaller windows
	b.window = least
	return grpc.StaticStreamWindowSize(least)
}

type registrar struct {
	server grpc.ServiceRegistrar
	budget *Budget
	codec  encoding.CodecV2
}

// RegisterService implements [grpc.ServiceRegistrar].
func (r registrar) RegisterService(service *grpc.ServiceDesc, implementation any) {
	counted := *service
	counted.Methods = slices.Clone(service.Methods)
	for i, m := range service.Methods {
		counted.Methods[i].Handler = r.count(m.Handler)
	}
	r.server.RegisterService(&counted, implementation)
}

func (r registrar) count(handle grpc.MethodHandler) grpc.MethodHandler {
	return func(service any, ctx context.Context, uncounted func(any) error, checks grpc.UnaryServerInterceptor) (any, error) {
		claim := Claim{Of: r.budget}
		defer claim.Release()

		resp, err := handle(service, ctx, func(req any) error { return claim.receive(ctx, r.codec, req, uncounted) }, checks)
		if checks != nil && errors.Is(err, errStranger) {
			return handle(service, ctx, func(any) error { return nil }, withoutService(checks))
		}
		return resp, err
	}
}

// withoutService runs only the checks of a call, which explain and count the rejection of a stranger.
func withoutService(checks grpc.UnaryServerInterceptor) grpc.UnaryServerInterceptor {
	return func(ctx context.Context, req any, info *grpc.UnaryServerInfo, _ grpc.UnaryHandler) (any, error) {
		return checks(ctx, req, info, func(context.Context, any) (any, error) { return nil, errStranger })
	}
}

// Streams returns an option with which the request of a subscription counts until it is decoded.
// Its interceptor precedes all chained ones, so that they see the request.
func (b *Budget) Streams() grpc.ServerOption {
	codec := NewCodec()
	return grpc.StreamInterceptor(func(service any, stream grpc.ServerStream, info *grpc.StreamServerInfo, handle grpc.StreamHandler) error {
		if info.IsClientStream {
			return handle(service, stream)
		}

		s := &subscription{ServerStream: stream, budget: b, codec: codec}
		err := handle(service, s)
		if err != nil && !s.received.Load() { // a check has rejected the caller
			discard(stream.Context())
		}
		return err
	})
}

type subscription struct {
	grpc.ServerStream

	budget   *Budget
	codec    encoding.CodecV2
	received atomic.Bool
}

// RecvMsg implements [grpc.ServerStream].
func (s *subscription) RecvMsg(req any) error {
	s.received.Store(true)
	claim := Claim{Of: s.budget}
	defer claim.Release()
	return claim.receive(s.Context(), s.codec, req, s.ServerStream.RecvMsg)
}
