package httpapi

import (
	"bytes"
	"errors"
	"fmt"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/skein-mesh/skein/internal/limits"
	"github.com/skein-mesh/skein/pkg/phx"
	payloadv1 "github.com/skein-mesh/skein/proto/gen/skein/payload/v1"
	routerv1 "github.com/skein-mesh/skein/proto/gen/skein/router/v1"
)

// Names of fields in JSON. Over HTTP, the field payload contains the JSON object itself,
// and binary payloads have their own field.
const (
	payloadField = "payload"
	binaryField  = "binary"
)

// maxMembers is more than any object of a request has fields.
const maxMembers = 32

// decode reads the body of a request.
func decode(text []byte, request proto.Message) error {
	message := request.ProtoReflect().Descriptor()
	if name, found := phx.LongList(text, limits.List); found {
		if field := fieldOf(message, name); field == nil || !field.IsList() {
			return fmt.Errorf("%.64q is not a list of this request", name)
		}
		return fmt.Errorf("%s: must be at most %d, got more", name, limits.List)
	}
	var t translation
	if err := t.object(text, message); err != nil {
		return err
	}
	if err := checkSyntax(text); err != nil {
		return err
	}
	if !isObject(text) {
		return errors.New("must be a JSON object")
	}
	if err := protojson.Unmarshal(t.text, request); err != nil {
		return err
	}
	for i, m := range messagesOf(request) {
		if t.payloads[i] != nil {
			m.Payload = &payloadv1.Payload{Kind: &payloadv1.Payload_Json{Json: string(t.payloads[i])}}
		}
	}
	return nil
}

func messagesOf(request proto.Message) []*routerv1.PublishRequest {
	switch r := request.(type) {
	case *routerv1.PublishRequest:
		return []*routerv1.PublishRequest{r}
	case *routerv1.PublishBatchRequest:
		return r.GetMessages()
	}
	return nil
}

func isObject(text []byte) bool { return bytes.HasPrefix(bytes.TrimSpace(text), []byte("{")) }

// translation converts a body to the JSON form of its proto, and stops at the first part
// that exceeds a limit. It skips what is not JSON. Only the outermost object of a request has
// lists, and [decode] has counted them.
type translation struct {
	text     []byte   // for protojson
	payloads [][]byte // JSON of each message, or nil; protojson would change the order of keys and large integers
}

func (t *translation) object(text []byte, message protoreflect.MessageDescriptor) error {
	publishes := message == (*routerv1.PublishRequest)(nil).ProtoReflect().Descriptor()
	contents := map[string][]byte{}
	members := 0
	t.text = append(t.text, '{')
	for name, value := range phx.Each(text) {
		if members++; members > maxMembers {
			return fmt.Errorf("an object has more than %d fields", maxMembers)
		}
		if publishes && (string(name) == payloadField || string(name) == binaryField) {
			if contents[string(name)] != nil {
				return fmt.Errorf("duplicate field %q", name)
			}
			contents[string(name)] = value
			continue
		}
		field := fieldOf(message, name)
		if field == nil {
			return fmt.Errorf("unknown field %.64q", name)
		}
		t.separate()
		t.text = append(phx.AppendText(t.text, string(name)), ':')
		if err := t.field(value, field); err != nil {
			return err
		}
	}
	if publishes {
		if err := t.content(contents[payloadField], contents[binaryField]); err != nil {
			return err
		}
	}
	t.text = append(t.text, '}')
	return nil
}

// fieldOf returns the field for a name in snake case or camel case, or nil.
func fieldOf(message protoreflect.MessageDescriptor, name []byte) protoreflect.FieldDescriptor {
	if field := message.Fields().ByTextName(string(name)); field != nil {
		return field
	}
	return message.Fields().ByJSONName(string(name))
}

// separate adds a comma, unless an object or a list has just begun.
func (t *translation) separate() {
	if last := t.text[len(t.text)-1]; last != '{' && last != '[' {
		t.text = append(t.text, ',')
	}
}

func (t *translation) field(value []byte, field protoreflect.FieldDescriptor) error {
	if !field.IsList() || isNull(value) {
		return t.value(value, field)
	}
	if value[0] != '[' {
		return listError(field)
	}
	t.text = append(t.text, '[')
	for element := range phx.Elements(value) {
		if field.Message() != nil && element[0] != '{' {
			return listError(field)
		}
		t.separate()
		if err := t.value(element, field); err != nil {
			return err
		}
	}
	t.text = append(t.text, ']')
	return nil
}

func listError(field protoreflect.FieldDescriptor) error {
	if field.Message() != nil {
		return fmt.Errorf("%s: must be a list of JSON objects", field.Name())
	}
	return fmt.Errorf("%s: must be a list", field.Name())
}

func (t *translation) value(value []byte, field protoreflect.FieldDescriptor) error {
	switch {
	case field.Message() != nil && value[0] == '{':
		return t.object(value, field.Message())
	case len(value) > limits.Text:
		return fmt.Errorf("%s: is far too long, with %d bytes", field.Name(), len(value))
	case value[0] == '"' && !phx.Valid(value) && phx.WellFormed(value):
		return fmt.Errorf("%s: has half a surrogate pair; cut text only between characters", field.Name())
	case isID(field) && len(bytes.Trim(value, "-0123456789")) == 0:
		t.text = phx.AppendText(t.text, string(value))
	default:
		t.text = append(t.text, value...)
	}
	return nil
}

// isID reports whether a field often contains an id of a database, and therefore accepts a
// whole number. Tokens and handlers can name a user by a number, too.
func isID(field protoreflect.FieldDescriptor) bool {
	name := field.Name()
	return name == "user" || name == "exclude_user" || name == "idempotency_key" || name == "latest_key" || name == "keys"
}

// content adds the payload of a message.
func (t *translation) content(payload, binary []byte) error {
	switch {
	case !isNull(payload) && !isNull(binary):
		return errors.New("set either payload or binary, not both")
	case !isNull(binary):
		if binary[0] != '"' {
			return errors.New("binary: must be a string in base64")
		}
		t.separate()
		t.text = append(append(append(t.text, `"payload":{"binary":`...), binary...), '}')
		payload = nil
	case isNull(payload):
		payload = nil
	}
	t.payloads = append(t.payloads, payload)
	return nil
}

// isNull reports whether a value is missing or null.
func isNull(value []byte) bool { return value == nil || phx.Term(value) == phx.Null }
