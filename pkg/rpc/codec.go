package rpc

import (
	"errors"
	"fmt"

	"google.golang.org/grpc/encoding"
	"google.golang.org/grpc/encoding/proto"
	"google.golang.org/grpc/experimental"
	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// Bounds of the messages that a request may contain, at any depth: elements of lists
// and maps, and values of an object. Above maxElements, they must have elementBytes
// on average. The largest list of this project's requests has 4,096 elements.
const (
	maxElements  = 16 << 10
	elementBytes = 8
	maxDepth     = 1000
)

// gRPC clears a whole buffer before it uses it again, and has no size between 32 KiB and 1 MiB. A
// batch of 40 KB would cost as much as one of a megabyte, and would empty the CPU's cache.
func init() { //nolint:gochecknoinits // gRPC allows no later time
	if pool, err := mem.NewBinaryTieredBufferPool(8, 12, 14, 15, 16, 17, 18, 19, 20); err == nil { // fails only for sizes beyond the address space
		experimental.SetDefaultBufferPool(pool)
	}
}

// codec rejects requests that would need far more memory than their size. gRPC
// reads a request before it checks the caller, and an empty element of a list
// takes two bytes on the wire and about a hundred in memory.
type codec struct{ encoding.CodecV2 }

func newCodec() codec { return codec{encoding.GetCodecV2(proto.Name)} }

// Unmarshal implements [encoding.CodecV2].
func (c codec) Unmarshal(data mem.BufferSlice, v any) error {
	m, ok := v.(protoreflect.ProtoMessage)
	if !ok || data.Len() <= 2*maxElements { // an element takes two bytes or more
		return c.CodecV2.Unmarshal(data, v)
	}
	whole := data.MaterializeToBuffer(mem.DefaultBufferPool())
	defer whole.Free()
	left := max(maxElements, whole.Len()/elementBytes)
	if err := count(whole.ReadOnlyData(), m.ProtoReflect().Descriptor(), maxDepth, &left); err != nil {
		return err
	}
	return c.CodecV2.Unmarshal(mem.BufferSlice{whole}, v)
}

var errDepth = errors.New("the request is nested too deeply")

// count subtracts the messages within a message from left. The codec reports what is
// not protobuf.
func count(text []byte, message protoreflect.MessageDescriptor, depth int, left *int) error {
	if depth == 0 {
		return errDepth
	}
	for len(text) > 0 {
		number, kind, size := protowire.ConsumeTag(text)
		if size < 0 {
			return nil
		}
		text = text[size:]
		if size = protowire.ConsumeFieldValue(number, kind, text); size < 0 {
			return nil
		}
		value := text[:size]
		text = text[size:]
		if kind != protowire.BytesType {
			continue
		}
		field := message.Fields().ByNumber(number)
		if field == nil || field.Message() == nil {
			continue
		}
		if *left--; *left < 0 {
			return fmt.Errorf("more than %d elements of less than %d bytes; split the request", maxElements, elementBytes)
		}
		inner, _ := protowire.ConsumeBytes(value)
		if err := count(inner, field.Message(), depth-1, left); err != nil {
			return err
		}
	}
	return nil
}
