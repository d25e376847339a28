package webhook

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/skein-mesh/skein/pkg/phx"
	payloadv1 "github.com/skein-mesh/skein/proto/gen/skein/payload/v1"
)

// InvalidError describes an invalid part of a response. It never contains a payload, because
// errors are logged.
type InvalidError struct{ Field, Problem string }

// Error implements error.
func (e InvalidError) Error() string { return e.Field + ": " + e.Problem }

// emptyArray is how PHP writes an object without members.
const emptyArray = "[]"

// readMessage reads the object at a path of a response. Unknown members are errors: otherwise
// {"error": "forbidden"} or a misspelled rejection would allow a client.
func readMessage(path string, text []byte, m protoreflect.Message) error {
	if string(text) == emptyArray {
		return nil
	}
	fields := m.Descriptor().Fields()
	members, complete := membersOf(make([]member, 0, 8), text)
	if !complete {
		return InvalidError{cmp.Or(path, "body"), fmt.Sprintf("has more than %d fields; use %s", maxMembers, names(fields))}
	}
	if path == "" { // this covers the inner objects
		if err := checkSyntax(text); err != nil {
			return err
		}
	}
	if !bytes.HasPrefix(bytes.TrimSpace(text), []byte("{")) {
		return InvalidError{cmp.Or(path, "body"), "must be a JSON object"}
	}
	for i, member := range members {
		at, f := member.name, fieldOf(fields, member.name)
		if path != "" {
			at = path + "." + at
		}
		switch {
		case f == nil:
			return InvalidError{fmt.Sprintf("%.100q", at), "unknown field; use " + names(fields)}
		case string(member.value) == "null":
			continue
		case i > 0 && (m.Has(f) || f.ContainingOneof() != nil && m.WhichOneof(f.ContainingOneof()) != nil):
			return InvalidError{at, "conflicts with another field; set only one of them"}
		}
		if err := readField(at, member.value, m, f); err != nil {
			return err
		}
	}
	return nil
}

// maxMembers is more than any object of a response has fields.
const maxMembers = 100

type member struct {
	name  string
	value []byte
}

// membersOf appends the members of an object, unless it has too many. Of a repeated name, the last
// value counts.
func membersOf(all []member, object []byte) (_ []member, complete bool) {
	seen := 0
	for name, value := range phx.Each(object) {
		if seen++; seen > maxMembers {
			return nil, false
		}
		all = slices.DeleteFunc(all, func(m member) bool { return m.name == string(name) })
		all = append(all, member{string(name), value})
	}
	return all, true
}

// IsJSON is [json.Valid]. It first tries a faster scanner, which accepts less.
func IsJSON(text []byte) bool { return phx.Valid(text) || json.Valid(text) }

func checkSyntax(body []byte) error {
	if IsJSON(body) {
		return nil
	}
	syntax, _ := errors.AsType[*json.SyntaxError](json.Unmarshal(body, new(json.RawMessage)))
	return InvalidError{"body", fmt.Sprintf("must be JSON: %v at byte %d", syntax, syntax.Offset)}
}

// fieldOf returns the field for a member in snake case or camel case, or nil.
func fieldOf(fields protoreflect.FieldDescriptors, name string) protoreflect.FieldDescriptor {
	if f := fields.ByName(protoreflect.Name(name)); f != nil {
		return f
	}
	for i := range fields.Len() {
		if f := fields.Get(i); name == f.JSONName() || name == binaryMember && isPayload(f) {
			return f
		}
	}
	return nil
}

func names(fields protoreflect.FieldDescriptors) string {
	all := make([]string, fields.Len())
	for i := range all {
		all[i] = string(fields.Get(i).Name())
	}
	return cmp.Or(strings.Join(all, ", "), "{}")
}

func readField(path string, text []byte, m protoreflect.Message, f protoreflect.FieldDescriptor) error {
	if !f.IsList() && f.Kind() == protoreflect.MessageKind {
		return readNested(path, text, m.Mutable(f).Message())
	}
	if !f.IsList() {
		v, err := readValue(path, text, f, m.NewField(f))
		if err == nil {
			m.Set(f, v)
		}
		return err
	}
	if phx.LongerThan(text, maxElements) {
		return InvalidError{path, fmt.Sprintf("has too many elements: more than %d", maxElements)}
	}
	if text[0] != '[' {
		return InvalidError{path, "must be a list"}
	}
	list := m.Mutable(f).List()
	for element := range phx.Elements(text) {
		v, err := readValue(path+"["+strconv.Itoa(list.Len())+"]", element, f, list.NewElement())
		if err != nil {
			return err
		}
		list.Append(v)
	}
	return nil
}

// maxElements limits the memory of a list until the caller applies its own, lower limits.
const maxElements = 10_000

// readValue returns a value of the same type as empty.
func readValue(path string, text []byte, f protoreflect.FieldDescriptor, empty protoreflect.Value) (protoreflect.Value, error) {
	switch f.Kind() {
	case protoreflect.MessageKind:
		return empty, readNested(path, text, empty.Message())
	case protoreflect.StringKind:
		s, err := readString(path, text, f)
		return protoreflect.ValueOfString(s), err
	case protoreflect.BoolKind:
		yes, err := parse[bool](path, text, "true or false")
		return protoreflect.ValueOfBool(yes), err
	case protoreflect.Uint32Kind:
		n, err := parse[uint32](path, text, "a positive integer")
		return protoreflect.ValueOfUint32(n), err
	default:
		return empty, InvalidError{path, "has no JSON form"}
	}
}

func readNested(path string, text []byte, m protoreflect.Message) error {
	switch known := m.Interface().(type) {
	case *payloadv1.Payload:
		if !strings.HasSuffix(path, binaryMember) {
			known.Kind = &payloadv1.Payload_Json{Json: string(text)}
			return nil
		}
		binary, err := parse[[]byte](path, text, "base64")
		known.Kind = &payloadv1.Payload_Binary{Binary: binary}
		return err
	case *timestamppb.Timestamp:
		at, err := parse[time.Time](path, text, "a time with its zone, such as 2030-01-31T12:00:00Z")
		known.Seconds, known.Nanos = at.Unix(), int32(at.Nanosecond()) //nolint:gosec // less than a billion
		return err
	}
	return readMessage(path, text, m)
}

func readString(path string, text []byte, f protoreflect.FieldDescriptor) (string, error) {
	s := string(text)
	switch {
	case isObjectText(f) && s == emptyArray:
		return "{}", nil
	case isObjectText(f), strings.Trim(s, "-0123456789") == "": // the id of a user is often a number
		return s, nil
	}
	if s, ok := phx.Term(text).Text(); ok {
		return s, nil
	}
	return "", InvalidError{path, "must be a string"}
}

func parse[T any](path string, text []byte, want string) (value T, _ error) {
	if json.Unmarshal(text, &value) != nil {
		return value, InvalidError{path, "must be " + want}
	}
	return value, nil
}
