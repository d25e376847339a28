package grpccall

import (
	"runtime"
	"runtime/metrics"
	"sync"

	"google.golang.org/grpc/encoding"
	"google.golang.org/grpc/encoding/proto"
	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/skein-mesh/skein/internal/limits"
)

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

// NewCodec returns a codec for protobuf that calls [CheckBounds].
func NewCodec() encoding.CodecV2 { return codec{encoding.GetCodecV2(proto.Name), new(sync.Mutex)} }

// Name implements [encoding.CodecV2]. It is empty, so that calls keep the plain content type.
func (codec) Name() string { return "" }

// Unmarshal implements [encoding.CodecV2].
func (c codec) Unmarshal(data mem.BufferSlice, v any) error {
	m, ok := v.(protoreflect.ProtoMessage)
	if !ok || data.Len() <= 2*limits.Elements { // an element takes two bytes or more
		return c.CodecV2.Unmarshal(data, v)
	}

	message := m.ProtoReflect().Descriptor()
	if err := CheckBounds(data, message); err != nil {
		return err
	}

	if data.Len() > largeMessage && !IsBatch(message) {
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
