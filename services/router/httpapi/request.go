package httpapi

import (
	"bytes"
	"errors"
	"fmt"
	"slices"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/skein-mesh/skein/internal/limits"
	"github.com/skein-mesh/skein/pkg/phx"
	routerv1 "github.com/skein-mesh/skein/proto/gen/skein/router/v1"
	"github.com/skein-mesh/skein/services/router/internal/jsonform"
)

// maxMembers is more than any object of a request has fields.
const maxMembers = 32

// decode reads the body of a request.
func decode(text []byte, request proto.Message) error {
	m := request.ProtoReflect()
	if name, found := phx.LongList(text, limits.List); found { // only the outermost object has lists
		if f := jsonform.FieldOf(m, string(name)); f == nil || !f.Proto.IsList() {
			return fmt.Errorf("%.64q is not a list of this request", name)
		}
		return fmt.Errorf("%s: must be at most %d, got more", name, limits.List)
	}

	var d dialect
	if err := d.Object(m, text); err != nil {
		return err
	}
	if err := checkSyntax(text); err != nil {
		return err
	}
	if !bytes.HasPrefix(bytes.TrimSpace(text), []byte("{")) {
		return errors.New("must be a JSON object")
	}
	return d.deferredErr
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

// dialect is the [jsonform.Dialect] of one request. It reads the text before [decode] has checked its syntax, so a
// check can fail in two ways:
//
//   - It returns its error if reading must stop, as at an unknown field or an oversized value. The caller gets that
//     error even if the text is also invalid JSON.
//   - It sets deferredErr if invalid JSON could be the real cause, as for a value that protojson rejects. Reading
//     continues, and a syntax error, which has a line and a column, is reported instead.
type dialect struct {
	deferredErr error // the first error of the second kind
}

// Object implements [jsonform.Dialect]. The members "payload" and "binary" set the same field of the proto, so it reads
// them last, when it knows which of them the object has.
func (d *dialect) Object(m protoreflect.Message, text []byte) error {
	members, complete := jsonform.Members(make([]jsonform.Member, 0, 8), m, text, maxMembers)
	var payload, binary jsonform.Member // their Field is nil until the loop finds them
	for i, v := range members {
		secondPayload := v.Field == payload.Field || v.Field == binary.Field
		switch {
		case v.Proto == nil:
			return fmt.Errorf("unknown field %.64q", v.Name)
		case secondPayload:
			return fmt.Errorf("duplicate field %q", v.Name)
		case v.Name == jsonform.Binary:
			binary = v
		case v.Kind == jsonform.Payload:
			payload = v
		default:
			if err := d.member(m, v, members[:i]); err != nil {
				return err
			}
		}
	}

	switch {
	case !complete:
		return fmt.Errorf("an object has more than %d fields", maxMembers)
	case binary.IsNull(): // the usual case: the object has a JSON payload, or no payload at all
		return payload.Read(d, m)
	case !payload.IsNull():
		return errors.New("set either payload or binary, not both")
	case binary.Value[0] != '"':
		return errors.New("binary: must be a string in base64")
	}
	// The payload is binary, and protojson decodes its base64.
	d.merge(m, fmt.Appendf(nil, `{"payload":{"binary":%s}}`, binary.Value))
	return nil
}

// member reads a member other than "payload" and "binary". earlier has the members before it in the same object.
func (d *dialect) member(m protoreflect.Message, v jsonform.Member, earlier []jsonform.Member) error {
	repeated := slices.ContainsFunc(earlier, func(e jsonform.Member) bool { return e.Proto == v.Proto })
	if repeated {
		m.Clear(v.Proto) // so that repeated lists do not add up
		if d.deferredErr == nil {
			d.deferredErr = fmt.Errorf("duplicate field %q", v.Name)
		}
	}
	if d.deferredErr == nil && !v.IsNull() && v.Excluded(m) {
		d.deferredErr = fmt.Errorf("error parsing %q, oneof %s is already set",
			v.Name, v.Proto.ContainingOneof().FullName())
	}

	err := v.Read(d, m)
	switch {
	case !errors.Is(err, jsonform.ErrNoList):
		return err
	case v.Kind == jsonform.Object:
		return fmt.Errorf("%s: must be a list of JSON objects", v.Proto.Name())
	}
	return fmt.Errorf("%s: must be a list", v.Proto.Name())
}

// Other implements [jsonform.Dialect].
func (d *dialect) Other(m protoreflect.Message, v jsonform.Member) error {
	switch {
	case v.Kind == jsonform.Object && v.Proto.IsList():
		return jsonform.ErrNoList
	case len(v.Value) > limits.Text:
		return fmt.Errorf("%s: is far too long, with %d bytes", v.Proto.Name(), len(v.Value))
	case v.Value[0] == '"' && !phx.Valid(v.Value) && phx.WellFormed(v.Value):
		return fmt.Errorf("%s: has half a surrogate pair; cut text only between characters", v.Proto.Name())
	case isID(v.Proto) && v.IsWhole():
		v.Store(m, protoreflect.ValueOfString(string(v.Value)))
	case v.Proto.IsList():
		d.merge(m, fmt.Appendf(nil, "{%q:[%s]}", v.Name, v.Value))
	default:
		d.merge(m, fmt.Appendf(nil, "{%q:%s}", v.Name, v.Value))
	}
	return nil
}

// merge lets protojson read an object with one field into m, because protojson knows all forms of numbers and bytes,
// and explains wrong types. Its error becomes deferredErr.
func (d *dialect) merge(m protoreflect.Message, object []byte) {
	if d.deferredErr == nil {
		part := m.New().Interface()
		d.deferredErr = protojson.Unmarshal(object, part)
		proto.Merge(m.Interface(), part)
	}
}

// isID reports whether a field often contains an id of a database, and therefore accepts a
// whole number. Tokens and handlers can name a user by a number, too.
func isID(field protoreflect.FieldDescriptor) bool {
	name := field.Name()
	return name == "user" || name == "exclude_user" || name == "idempotency_key" || name == "latest_key" || name == "keys"
}
