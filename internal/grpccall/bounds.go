package grpccall

import (
	"encoding/binary"
	"errors"
	"fmt"

	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/skein-mesh/skein/internal/limits"
)

// This file rejects protobuf messages that would need far more memory than their size, before
// they are decoded.

const (
	// maxFields limits the time for a message that repeats a field or has unknown ones.
	maxFields = 8 * limits.Elements
	// elementBytes is the least average size of the nested messages in a large batch.
	elementBytes = 8
	// MaxDepth limits the nesting of messages.
	MaxDepth = 1000
)

// ExceededError describes a message that exceeds a limit.
type ExceededError string

// Error implements error.
func (e ExceededError) Error() string { return string(e) }

// ErrWire means that a message is not protobuf.
var ErrWire = errors.New("cannot parse the message as protobuf")

// IsBatch reports whether a service sends a message to another one in a stream. A server
// checks the caller before it reads such messages, and their lists grow with the fleet.
func IsBatch(message protoreflect.MessageDescriptor) bool {
	services := message.ParentFile().Services()
	for i := range services.Len() {
		methods := services.Get(i).Methods()
		for j := range methods.Len() {
			if m := methods.Get(j); m.IsStreamingClient() && m.Input() == message {
				return true
			}
		}
	}
	return false
}

// reader reads a message in the buffers in which it arrived, without a copy.
type reader struct {
	wire  *mem.Reader
	batch bool

	elements, fields int // seen so far
	maxElements      int

	lists map[protoreflect.FieldDescriptor]int // lengths so far; nil unless the message belongs to the API
}

// CheckBounds returns a [ExceededError] at the first field that exceeds a limit.
func CheckBounds(data mem.BufferSlice, message protoreflect.MessageDescriptor) error {
	b := reader{wire: data.Reader(), batch: IsBatch(message), maxElements: limits.Elements}
	defer b.wire.Close() //nolint:errcheck // it only releases the buffers

	if b.batch {
		b.maxElements = max(limits.Elements, data.Len()/elementBytes)
	}
	if isAPI(message) {
		b.lists = map[protoreflect.FieldDescriptor]int{}
	}

	return b.message(message, 0, MaxDepth)
}

// message reads fields until only rest bytes remain.
func (b *reader) message(message protoreflect.MessageDescriptor, rest, depth int) error {
	if depth == 0 {
		return ExceededError("the message is nested too deeply")
	}

	for b.wire.Remaining() > rest {
		b.fields++
		if b.fields > maxFields && !b.batch {
			return ExceededError(fmt.Sprintf("the message has more than %d fields", maxFields))
		}

		number, kind, size := b.header()
		if size < 0 || size > b.wire.Remaining()-rest {
			return ErrWire
		}

		var field protoreflect.FieldDescriptor
		if kind == protowire.BytesType {
			field = message.Fields().ByNumber(number)
		}

		err := b.count(field, size)
		switch {
		case err != nil:
		case field != nil && field.Message() != nil:
			err = b.message(field.Message(), b.wire.Remaining()-size, depth-1)
		default:
			_, err = b.wire.Discard(size)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// header reads the start of a field. It returns how many bytes of its value follow, or -1
// for an invalid field.
func (b *reader) header() (protowire.Number, protowire.Type, int) {
	tag, err := binary.ReadUvarint(b.wire)
	number, kind := protowire.DecodeTag(tag)

	size := uint64(0)
	switch {
	case err != nil:
	case kind == protowire.VarintType:
		_, err = binary.ReadUvarint(b.wire)
	case kind == protowire.Fixed32Type:
		size = 4
	case kind == protowire.Fixed64Type:
		size = 8
	case kind == protowire.BytesType:
		size, err = binary.ReadUvarint(b.wire)
	default: // proto3 has no groups
		err = ErrWire
	}

	if err != nil || size > limits.Request {
		return 0, 0, -1
	}
	return number, kind, int(size)
}

// count checks a string or a nested message. field is nil for other values.
func (b *reader) count(field protoreflect.FieldDescriptor, size int) error {
	if field == nil {
		return nil
	}

	if b.lists != nil {
		if err := b.countForAPI(field, size); err != nil {
			return err
		}
	}

	// The topics in a batch can be shorter than elementBytes.
	inCountedList := field.IsList() && !b.batch
	if field.Message() != nil || inCountedList {
		b.elements++
	}
	if b.elements > b.maxElements {
		return ExceededError(fmt.Sprintf("%s: the message has more than %d elements; send several shorter lists", field.Name(), b.maxElements))
	}
	return nil
}

// countForAPI applies the limits of the requests of backends.
func (b *reader) countForAPI(field protoreflect.FieldDescriptor, size int) error {
	switch {
	case field.IsList() && b.lists[field] == limits.List:
		return ExceededError(fmt.Sprintf("%s: must be at most %d, got more", field.Name(), limits.List))
	case field.IsList():
		b.lists[field]++
	}

	switch payload := field.ParentFile().Package() == "skein.payload.v1"; {
	case payload && size > limits.Payload:
		return ExceededError(fmt.Sprintf("payload: must be at most %d bytes, got %d; publish a link to the data instead", limits.Payload, size))
	case !payload && size > limits.Text && field.Kind() == protoreflect.StringKind:
		return ExceededError(fmt.Sprintf("%s: is far too long, with %d bytes", field.Name(), size))
	}
	return nil
}
