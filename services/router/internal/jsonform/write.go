package jsonform

import (
	"cmp"
	"encoding/base64"
	"fmt"
	"strconv"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/known/timestamppb"

	payloadv1 "github.com/skein-mesh/skein/proto/gen/skein/payload/v1"
)

// Style writes messages. It includes empty fields, so that receivers need not test for them.
type Style struct {
	TimeLayout string
	Quote      func(b []byte, text string) []byte // appends a string
	Embed      func(b []byte, json string) []byte // appends a JSON text

	// These may be nil.
	Optional func(protoreflect.FieldDescriptor) bool // selects the fields that are left out if they are empty
	Replace  func(b []byte, m proto.Message) []byte  // appends another form of a nested message, or returns nil
}

// Append appends the JSON form of m.
func (s *Style) Append(b []byte, m protoreflect.Message) []byte {
	b = append(b, '{')
	for _, f := range formOf(m).fields {
		optional := f.Proto.ContainingOneof() != nil || s.Optional != nil && s.Optional(f.Proto)
		if !optional || m.Has(f.Proto) {
			b = append(s.appendField(b, f, m.Get(f.Proto)), ',')
		}
	}
	return closeWith(b, '}')
}

func (s *Style) appendField(b []byte, f *Field, v protoreflect.Value) []byte {
	if f.Kind == Payload {
		p, _ := v.Message().Interface().(*payloadv1.Payload)
		return s.AppendPayload(b, f.Name, p)
	}
	b = appendName(b, f.Name)
	switch {
	case f.Proto.IsList():
		b = append(b, '[')
		for i := range v.List().Len() {
			b = append(s.appendValue(b, f, v.List().Get(i)), ',')
		}
		return closeWith(b, ']')
	case f.Proto.IsMap():
		return s.appendMap(b, f, v.Map())
	}
	return s.appendValue(b, f, v)
}

// AppendPayload appends the member for a payload, which may be nil. Its name is [Binary] if the payload has bytes.
func (s *Style) AppendPayload(b []byte, name string, p *payloadv1.Payload) []byte {
	if bytes, ok := p.GetKind().(*payloadv1.Payload_Binary); ok {
		b = append(appendName(b, Binary), '"')
		return append(base64.StdEncoding.AppendEncode(b, bytes.Binary), '"')
	}
	return s.Embed(appendName(b, name), cmp.Or(p.GetJson(), "{}"))
}

// AppendTime appends a time as a string. No layout of RFC 3339 needs escapes.
func (s *Style) AppendTime(b []byte, at *timestamppb.Timestamp) []byte {
	return append(at.AsTime().AppendFormat(append(b, '"'), s.TimeLayout), '"')
}

// appendMap is a function of its own, because its loop moves b to the heap.
func (s *Style) appendMap(b []byte, f *Field, entries protoreflect.Map) []byte {
	b = append(b, '{')
	for key, value := range entries.Range {
		b = append(s.Quote(b, key.String()), ':')
		b = append(s.appendValue(b, f, value), ',')
	}
	return closeWith(b, '}')
}

func (s *Style) appendValue(b []byte, f *Field, v protoreflect.Value) []byte {
	switch {
	case f.Kind == Text:
		return s.Quote(b, v.String())
	case f.Kind == ObjectText:
		return s.Embed(b, cmp.Or(v.String(), "{}"))
	case f.Kind == Bool:
		return strconv.AppendBool(b, v.Bool())
	case f.Proto.Enum() != nil:
		values := f.Proto.Enum().Values()
		return s.Quote(b, string(cmp.Or(values.ByNumber(v.Enum()), values.Get(0)).Name()))
	case f.Proto.Message() == nil:
		return fmt.Append(b, v.Interface())
	}
	nested := v.Message().Interface()
	if at, ok := nested.(*timestamppb.Timestamp); ok {
		return s.AppendTime(b, at)
	}
	if s.Replace != nil {
		if replaced := s.Replace(b, nested); replaced != nil {
			return replaced
		}
	}
	return s.Append(b, v.Message())
}

// appendName appends the name of a field, which needs no escapes.
func appendName(b []byte, name string) []byte {
	return append(append(append(b, '"'), name...), '"', ':')
}

// closeWith ends an object or a list, whose elements each end with a comma.
func closeWith(b []byte, bracket byte) []byte {
	if b[len(b)-1] == ',' {
		b = b[:len(b)-1]
	}
	return append(b, bracket)
}
