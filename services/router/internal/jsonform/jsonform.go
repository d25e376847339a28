// Package jsonform reads and writes the JSON form of protos, for the HTTP API and for handlers over HTTP.
//
// The form follows from the descriptor of a message. It differs from protojson in that payloads and
// other JSON texts are embedded unchanged, which keeps large numbers and the order of members.
package jsonform

import (
	"sync"

	"google.golang.org/protobuf/reflect/protoreflect"
)

// Binary is the member that takes the place of a payload with bytes. No message has two payloads.
const Binary = "binary"

// Kind is the JSON form of the values of a field.
type Kind uint8

// The kinds of fields.
const (
	Other      Kind = iota // numbers, enums and times
	Text                   // a string
	ObjectText             // a string that contains a JSON object
	Bool
	Payload
	Object // any other message
)

// Field is a field of a proto under one of its names in JSON.
type Field struct {
	Name  string
	Kind  Kind
	Proto protoreflect.FieldDescriptor
}

// form has the fields of one type of messages.
type form struct {
	fields []*Field          // in snake case, and in the order of the proto
	byName map[string]*Field // also in camel case
}

var forms sync.Map //nolint:gochecknoglobals // a cache by descriptor, and descriptors never change

func formOf(m protoreflect.Message) *form {
	cached, _ := forms.Load(m.Descriptor())
	if known, ok := cached.(*form); ok {
		return known
	}
	result := &form{byName: map[string]*Field{}}
	fields := m.Descriptor().Fields()
	for i := range fields.Len() {
		f := fields.Get(i)
		names := []string{f.TextName(), f.JSONName()}
		if kindOf(f) == Payload {
			names = append(names, Binary)
		}
		for _, name := range names {
			result.byName[name] = &Field{name, kindOf(f), f}
		}
		result.fields = append(result.fields, result.byName[f.TextName()])
	}
	forms.Store(m.Descriptor(), result)
	return result
}

// FieldOf returns the field of m that has a name, or nil.
func FieldOf(m protoreflect.Message, name string) *Field { return formOf(m).byName[name] }

func kindOf(f protoreflect.FieldDescriptor) Kind {
	switch {
	case f.IsMap():
		return kindOf(f.MapValue())
	case f.Name() == "claims", f.Name() == "assigns", f.Name() == "meta":
		return ObjectText
	case f.Kind() == protoreflect.StringKind:
		return Text
	case f.Kind() == protoreflect.BoolKind:
		return Bool
	case f.Message() == nil, f.Message().FullName() == "google.protobuf.Timestamp":
		return Other
	case f.Message().FullName() == "skein.payload.v1.Payload":
		return Payload
	}
	return Object
}
