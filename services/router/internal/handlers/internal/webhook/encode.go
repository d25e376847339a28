package webhook

import (
	"cmp"
	"encoding/base64"
	"fmt"

	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/skein-mesh/skein/pkg/phx"
	payloadv1 "github.com/skein-mesh/skein/proto/gen/skein/payload/v1"
)

// The JSON form of a message follows from its descriptor. It differs from protojson in that
// JSON text is embedded unchanged, which keeps large numbers and the order of members.

// binaryMember takes the place of a payload that has bytes. No message has two payloads.
const binaryMember = "binary"

// timeLayout has a fixed length, so that backends can compare times as text.
const timeLayout = "2006-01-02T15:04:05.000Z"

// isObjectText reports whether a field is a string that contains a JSON object.
func isObjectText(f protoreflect.FieldDescriptor) bool {
	return f.Name() == "claims" || f.Name() == "assigns" || f.Name() == "meta"
}

func isPayload(f protoreflect.FieldDescriptor) bool {
	return f.Message() != nil && f.Message().FullName() == "skein.payload.v1.Payload"
}

// appendMessage appends a request. It includes empty fields, so that backends need not test
// for them.
func appendMessage(b []byte, m protoreflect.Message) []byte {
	b = append(b, '{')
	fields := m.Descriptor().Fields()
	for i := range fields.Len() {
		if f := fields.Get(i); f.ContainingOneof() == nil || m.Has(f) {
			b = append(appendField(b, f, m.Get(f)), ',')
		}
	}
	return closeWith(b, '}')
}

func appendField(b []byte, f protoreflect.FieldDescriptor, v protoreflect.Value) []byte {
	if isPayload(f) {
		p, _ := v.Message().Interface().(*payloadv1.Payload)
		if bytes, ok := p.GetKind().(*payloadv1.Payload_Binary); ok {
			return phx.AppendText(appendName(b, binaryMember), base64.StdEncoding.EncodeToString(bytes.Binary))
		}
		return append(appendName(b, string(f.Name())), cmp.Or(p.GetJson(), "{}")...)
	}
	b = appendName(b, string(f.Name()))
	switch {
	case f.IsList():
		b = append(b, '[')
		for i := range v.List().Len() {
			b = append(appendValue(b, f, v.List().Get(i)), ',')
		}
		return closeWith(b, ']')
	case f.IsMap():
		b = append(b, '{')
		for key, value := range v.Map().Range {
			b = append(appendValue(appendName(b, key.String()), f.MapValue(), value), ',')
		}
		return closeWith(b, '}')
	}
	return appendValue(b, f, v)
}

func appendValue(b []byte, f protoreflect.FieldDescriptor, v protoreflect.Value) []byte {
	switch f.Kind() {
	case protoreflect.StringKind:
		if isObjectText(f) {
			return append(b, cmp.Or(v.String(), "{}")...)
		}
		return phx.AppendText(b, v.String())
	case protoreflect.MessageKind:
		if at, ok := v.Message().Interface().(*timestamppb.Timestamp); ok {
			return phx.AppendText(b, at.AsTime().Format(timeLayout))
		}
		return appendMessage(b, v.Message())
	case protoreflect.EnumKind:
		values := f.Enum().Values()
		return phx.AppendText(b, string(cmp.Or(values.ByNumber(v.Enum()), values.Get(0)).Name()))
	default:
		return fmt.Append(b, v.Interface())
	}
}

func appendName(b []byte, name string) []byte { return append(phx.AppendText(b, name), ':') }

// closeWith ends an object or a list, whose elements each end with a comma.
func closeWith(b []byte, bracket byte) []byte {
	if b[len(b)-1] == ',' {
		b = b[:len(b)-1]
	}
	return append(b, bracket)
}
