package rpc

import (
	"context"
	"errors"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/encoding"
	"google.golang.org/grpc/experimental"
	"google.golang.org/grpc/mem"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/skein-mesh/skein/internal/grpccall"
)

// gRPC clears a whole buffer before it uses it again, and has no size between 32 KiB and 1 MiB. A
// batch of 40 KB would cost as much as one of a megabyte, and would empty the CPU's cache.
func init() { //nolint:gochecknoinits // gRPC allows no later time
	if pool, err := mem.NewBinaryTieredBufferPool(8, 12, 14, 15, 16, 17, 18, 19, 20); err == nil { // fails only for sizes beyond the address space
		experimental.SetDefaultBufferPool(pool)
	}
}

// serverCodec lets a server respond to a rejected request with INVALID_ARGUMENT. gRPC reports
// every error of a codec as INTERNAL. So the request stays empty, and an unknown field
// carries the error to [rejectUnary] or [rejectStream].
type serverCodec struct{ encoding.CodecV2 }

const rejectionField = protowire.MaxValidNumber

// Unmarshal implements [encoding.CodecV2].
func (c serverCodec) Unmarshal(data mem.BufferSlice, v any) error {
	err := c.CodecV2.Unmarshal(data, v)
	m, ok := v.(protoreflect.ProtoMessage)
	_, exceeded := errors.AsType[grpccall.ExceededError](err)
	if !ok || !exceeded || grpccall.IsBatch(m.ProtoReflect().Descriptor()) {
		return err
	}

	tag := protowire.AppendTag(nil, rejectionField, protowire.BytesType)
	m.ProtoReflect().SetUnknown(protowire.AppendString(tag, err.Error()))
	return nil
}

// rejection returns the error that [serverCodec] left in a request, or nil.
func rejection(request any) error {
	m, ok := request.(protoreflect.ProtoMessage)
	if !ok {
		return nil
	}

	unknown := m.ProtoReflect().GetUnknown()
	number, _, size := protowire.ConsumeTag(unknown)
	if number != rejectionField {
		return nil
	}

	reason, _ := protowire.ConsumeString(unknown[size:])
	return status.Errorf(codes.InvalidArgument, "%.200s", reason) // a caller can also set the field
}

func rejectUnary(ctx context.Context, request any, _ *grpc.UnaryServerInfo, handler grpc.UnaryHandler) (any, error) {
	if err := rejection(request); err != nil {
		return nil, err
	}
	return handler(ctx, request)
}

func rejectStream(server any, stream grpc.ServerStream, info *grpc.StreamServerInfo, handler grpc.StreamHandler) error {
	if info.IsClientStream {
		return handler(server, stream)
	}
	return handler(server, rejectingStream{stream})
}

// rejectingStream is a stream with one request.
type rejectingStream struct{ grpc.ServerStream }

// RecvMsg implements [grpc.ServerStream].
func (s rejectingStream) RecvMsg(request any) error {
	if err := s.ServerStream.RecvMsg(request); err != nil {
		return err
	}
	return rejection(request)
}
