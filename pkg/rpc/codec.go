package rpc

import (
	"context"
	"errors"
	"runtime"
	"runtime/metrics"
	"sync"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/encoding"
	"google.golang.org/grpc/encoding/proto"
	"google.golang.org/grpc/experimental"
	"google.golang.org/grpc/mem"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/skein-mesh/skein/internal/bounds"
	"github.com/skein-mesh/skein/internal/limits"
)

// gRPC clears a whole buffer before it uses it again, and has no size between 32 KiB and 1 MiB. A
// batch of 40 KB would cost as much as one of a megabyte, and would empty the CPU's cache.
func init() { //nolint:gochecknoinits // gRPC allows no later time
	if pool, err := mem.NewBinaryTieredBufferPool(8, 12, 14, 15, 16, 17, 18, 19, 20); err == nil { // fails only for sizes beyond the address space
		experimental.SetDefaultBufferPool(pool)
	}
}

// largeMessage is the size in bytes above which a codec decodes one message at a time,
// because it makes two copies of each.
const largeMessage = 1 << 20

// codec rejects messages that would need far more memory than their size. gRPC
// reads a request before it checks the caller, and an empty element of a list
// takes two bytes on the wire and about a hundred in memory.
type codec struct {
	encoding.CodecV2

	large *sync.Mutex
}

func newCodec() codec { return codec{encoding.GetCodecV2(proto.Name), new(sync.Mutex)} }

// Name implements [encoding.CodecV2]. It is empty, so that calls keep the plain content type.
func (codec) Name() string { return "" }

// Unmarshal implements [encoding.CodecV2].
func (c codec) Unmarshal(data mem.BufferSlice, v any) error {
	m, ok := v.(protoreflect.ProtoMessage)
	if !ok || data.Len() <= 2*limits.Elements { // an element takes two bytes or more
		return c.CodecV2.Unmarshal(data, v)
	}
	message := m.ProtoReflect().Descriptor()
	if err := bounds.Check(data, message); err != nil {
		return err
	}
	if data.Len() > largeMessage && !bounds.IsBatch(message) {
		c.large.Lock()
		defer c.large.Unlock()
		makeRoom(data.Len())
		data = mem.BufferSlice{mem.SliceBuffer(data.Materialize())} // a pool would keep one copy for each CPU
	}
	return c.CodecV2.Unmarshal(data, v)
}

// makeRoom frees the copies of earlier messages, if that takes about as long as decoding size bytes.
// Queued messages count as live heap, so the garbage collector would let the heap grow to twice their size.
func makeRoom(size int) {
	work := []metrics.Sample{{Name: "/gc/scan/total:bytes"}}
	metrics.Read(work)
	if work[0].Value.Uint64() <= 2*uint64(size) { //nolint:gosec // a length
		runtime.GC()
	}
}

// serverCodec lets a server respond to a rejected request with INVALID_ARGUMENT. gRPC reports
// every error of a codec as INTERNAL. So the request stays empty, and an unknown field
// carries the error to [rejectUnary] or [rejectStream].
type serverCodec struct{ codec }

const rejectionField = protowire.MaxValidNumber

// Unmarshal implements [encoding.CodecV2].
func (c serverCodec) Unmarshal(data mem.BufferSlice, v any) error {
	err := c.codec.Unmarshal(data, v)
	m, ok := v.(protoreflect.ProtoMessage)
	if _, exceeded := errors.AsType[bounds.ExceededError](err); !ok || !exceeded || bounds.IsBatch(m.ProtoReflect().Descriptor()) {
		return err
	}
	m.ProtoReflect().SetUnknown(protowire.AppendString(protowire.AppendTag(nil, rejectionField, protowire.BytesType), err.Error()))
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
