package jsonform

import (
	"bytes"
	"errors"

	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/skein-mesh/skein/internal/limits"
	"github.com/skein-mesh/skein/pkg/phx"
	payloadv1 "github.com/skein-mesh/skein/proto/gen/skein/payload/v1"
)

// Dialect decides what its senders may write besides the usual form, and has the words for their
// mistakes. It also checks the syntax of a whole text: this package skips what is not JSON.
type Dialect interface {
	// Object checks the names of the [Members] of text, and reads them into m.
	Object(m protoreflect.Message, text []byte) error
	// Other converts and stores a value that [Member.Read] does not know, or rejects it.
	Other(m protoreflect.Message, value Member) error
}

// Member is a member of a JSON object, or one element of its list.
type Member struct {
	*Field // has only a name if the message has no such field

	Value []byte
}

// Members appends the members of the JSON form of m, and reports whether there are at most limit.
func Members(all []Member, m protoreflect.Message, object []byte, limit int) (_ []Member, complete bool) {
	fields := formOf(m).byName
	for name, value := range phx.Each(object) {
		if len(all) == limit {
			return all, false
		}
		f := fields[string(name)]
		if f == nil {
			f = &Field{Name: string(name)}
		}
		all = append(all, Member{f, value})
	}
	return all, true
}

// IsNull reports whether the value is missing or null.
func (v Member) IsNull() bool { return v.Value == nil || string(v.Value) == "null" }

// IsWhole reports whether the value is a whole number, as the id of a user often is.
func (v Member) IsWhole() bool { return len(bytes.Trim(v.Value, "-0123456789")) == 0 }

// Excluded reports whether m already has a field of the same oneof.
func (v Member) Excluded(m protoreflect.Message) bool {
	oneof := v.Proto.ContainingOneof()
	return oneof != nil && m.WhichOneof(oneof) != nil
}

// ErrNoList is the error for another value in the place of a list.
var ErrNoList = errors.New("must be a list")

// Read sets a field of m, unless the value is null. The caller has limited the length of a list.
// After an error, the list has the elements before it.
func (v Member) Read(d Dialect, m protoreflect.Message) error {
	switch {
	case v.IsNull():
		return nil
	case !v.Proto.IsList():
		return v.ReadOne(d, m)
	case v.Value[0] != '[':
		return ErrNoList
	}
	for element := range phx.Elements(v.Value) {
		if err := (Member{v.Field, element}).ReadOne(d, m); err != nil {
			return err
		}
	}
	return nil
}

// ReadOne is Read for a single value, or for one element of a list.
func (v Member) ReadOne(d Dialect, m protoreflect.Message) error {
	switch first := v.Value[0]; {
	case v.Kind == Text && first == '"' && len(v.Value) <= limits.Text && (bytes.IndexByte(v.Value, '\\') < 0 || phx.Valid(v.Value)):
		text, _ := phx.Term(v.Value).Text()
		v.Store(m, protoreflect.ValueOfString(text))
	case v.Kind == Bool && (first == 't' || first == 'f'):
		v.Store(m, protoreflect.ValueOfBool(first == 't'))
	case v.Kind == Payload && v.Name != Binary:
		payload := &payloadv1.Payload{Kind: &payloadv1.Payload_Json{Json: string(v.Value)}}
		v.Store(m, protoreflect.ValueOfMessage(payload.ProtoReflect()))
	case v.Kind == Object && first == '{':
		return v.readObject(d, m)
	default:
		return d.Other(m, v)
	}
	return nil
}

func (v Member) readObject(d Dialect, m protoreflect.Message) error {
	field := m.Mutable(v.Proto)
	if !v.Proto.IsList() {
		return d.Object(field.Message(), v.Value)
	}
	element := field.List().NewElement()
	if err := d.Object(element.Message(), v.Value); err != nil {
		return err
	}
	field.List().Append(element)
	return nil
}

// Store sets the field of m, or appends to its list.
func (f *Field) Store(m protoreflect.Message, value protoreflect.Value) {
	if f.Proto.IsList() {
		m.Mutable(f.Proto).List().Append(value)
	} else {
		m.Set(f.Proto, value)
	}
}
