package grpccall

import (
	"context"
	"errors"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/skein-mesh/skein/internal/telemetry"
)

// Functions calls the methods of services without a connection. Register all services before the first call.
type Functions struct {
	checks       grpc.UnaryServerInterceptor
	streamChecks grpc.StreamServerInterceptor

	// Both are indexed by the full name of a method.
	methods map[string]function[grpc.MethodHandler]
	streams map[string]function[grpc.StreamHandler]
}

type function[H any] struct {
	service any
	handle  H
}

// NewFunctions returns a registrar whose calls pass chain.
func NewFunctions(chain Chain, tel *telemetry.Telemetry) *Functions {
	return &Functions{
		checks: chain.Direct(tel), streamChecks: chain.directStream(tel),
		methods: map[string]function[grpc.MethodHandler]{}, streams: map[string]function[grpc.StreamHandler]{},
	}
}

// RegisterService implements [grpc.ServiceRegistrar].
func (f *Functions) RegisterService(service *grpc.ServiceDesc, implementation any) {
	prefix := "/" + service.ServiceName + "/"
	for _, m := range service.Methods {
		f.methods[prefix+m.MethodName] = function[grpc.MethodHandler]{implementation, m.Handler}
	}
	for _, s := range service.Streams {
		f.streams[prefix+s.StreamName] = function[grpc.StreamHandler]{implementation, s.Handler}
	}
}

// Call returns the response of a method, or a status. decode fills in the empty request. ctx needs the incoming
// metadata and the peer.
func (f *Functions) Call(ctx context.Context, method string, decode func(request any) error) (any, error) {
	m, known := f.methods[method]
	if !known {
		return nil, status.Errorf(codes.Unimplemented, "unknown method %s", method)
	}
	if err := ctx.Err(); err != nil {
		return nil, status.FromContextError(err).Err()
	}

	resp, err := m.handle(m.service, ctx, decode, f.checks)
	return resp, callerError(ctx, err)
}

// Stream is like [Functions.Call] for a method with one request and several responses, which it passes to send.
func (f *Functions) Stream(ctx context.Context, method string, req proto.Message, send func(proto.Message) error) error {
	s, known := f.streams[method]
	if !known {
		return status.Errorf(codes.Unimplemented, "unknown method %s", method)
	}
	if err := ctx.Err(); err != nil {
		return status.FromContextError(err).Err()
	}

	info := &grpc.StreamServerInfo{FullMethod: method, IsServerStream: true}
	return callerError(ctx, f.streamChecks(s.service, &functionStream{ctx, req, send}, info, s.handle))
}

// callerError returns the error of a method as a gRPC client would get it.
func callerError(ctx context.Context, err error) error {
	if err != nil && errors.Is(ctx.Err(), context.DeadlineExceeded) { // a gRPC client stops waiting at that time
		err = ctx.Err()
	}
	if _, hasStatus := status.FromError(err); !hasStatus {
		return status.FromContextError(err).Err()
	}
	return err
}

// functionStream is the [grpc.ServerStream] of [Functions.Stream]. It drops headers and trailers.
type functionStream struct {
	ctx     context.Context
	request proto.Message
	send    func(proto.Message) error
}

// Context implements [grpc.ServerStream].
func (s *functionStream) Context() context.Context { return s.ctx }

// RecvMsg implements [grpc.ServerStream]. The generated code calls it once.
func (s *functionStream) RecvMsg(empty any) error {
	Share(empty, s.request)
	return nil
}

// SendMsg implements [grpc.ServerStream].
func (s *functionStream) SendMsg(m any) error {
	resp, err := asReceived(m)
	if err != nil {
		return status.Errorf(codes.Internal, "decode a response: %v", err)
	}

	if err := s.send(resp); err != nil {
		return status.Errorf(codes.Canceled, "the caller has gone: %v", err)
	}
	return nil
}

// asReceived returns a message as the other end of a connection would get it. A service can send a message that it has
// encoded earlier as unknown fields, which only become known when they are decoded.
func asReceived(m any) (proto.Message, error) {
	sent, _ := m.(proto.Message)
	encoded := sent.ProtoReflect().GetUnknown()
	if len(encoded) == 0 {
		return sent, nil
	}

	received := sent.ProtoReflect().New().Interface()
	Share(received, sent)
	return received, proto.UnmarshalOptions{Merge: true}.Unmarshal(encoded, received) //nolint:wrapcheck // the caller does
}

// SetHeader implements [grpc.ServerStream].
func (*functionStream) SetHeader(metadata.MD) error { return nil }

// SendHeader implements [grpc.ServerStream].
func (*functionStream) SendHeader(metadata.MD) error { return nil }

// SetTrailer implements [grpc.ServerStream].
func (*functionStream) SetTrailer(metadata.MD) {}

// Invoke is [Functions.Call] for a generated client. The service shares the contents of both messages with it.
func (f *Functions) Invoke(ctx context.Context, method string, req, resp any) error {
	ctx = metadata.NewOutgoingContext(ctx, nil) // it was meant for this call, not for those of the service
	result, err := f.Call(ctx, method, func(empty any) error {
		Share(empty, req)
		return nil
	})
	if err == nil {
		Share(resp, result)
	}
	return err
}

// DialOption lets a service of the same process call the registered methods as functions, with the rights of
// [MarkOwn]. Its other calls use the connection.
func (f *Functions) DialOption() grpc.DialOption {
	own := &peer.Peer{LocalAddr: ownAddress{}}
	return grpc.WithChainUnaryInterceptor(func(
		ctx context.Context, method string, req, resp any,
		conn *grpc.ClientConn, invoke grpc.UnaryInvoker, options ...grpc.CallOption,
	) error {
		if _, known := f.methods[method]; !known {
			return invoke(ctx, method, req, resp, conn, options...)
		}

		sent, _ := metadata.FromOutgoingContext(ctx)
		return f.Invoke(peer.NewContext(metadata.NewIncomingContext(ctx, sent), own), method, req, resp)
	})
}

// Share gives an empty message the fields of another one of its type. It does not copy their contents.
func Share(empty, from any) {
	target, _ := empty.(proto.Message)
	source, _ := from.(proto.Message)
	for field, value := range source.ProtoReflect().Range {
		target.ProtoReflect().Set(field, value)
	}
}
