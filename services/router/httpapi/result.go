package httpapi

import (
	"bytes"
	"encoding/json"
	"strings"
	"time"

	spb "google.golang.org/genproto/googleapis/rpc/status"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	routerv1 "github.com/skein-mesh/skein/proto/gen/skein/router/v1"
	"github.com/skein-mesh/skein/services/router/internal/jsonform"
)

// encode returns the JSON form of the result of a call.
func encode(result proto.Message) []byte {
	style := jsonform.Style{TimeLayout: time.RFC3339Nano, Quote: quote, Embed: compact, Optional: optional, Replace: new(batchErrors).text}
	return style.Append(make([]byte, 0, 128), result.ProtoReflect())
}

// optional reports whether a field is left out if it is empty.
func optional(f protoreflect.FieldDescriptor) bool {
	switch f.Parent().FullName() {
	case "skein.router.v1.PublishResponse", "skein.router.v1.PublishResult":
		return true
	case "skein.router.v1.Message":
		return f.Name() != "topic" && f.Name() != "event"
	}
	return f.FullName() == "skein.presence.v1.IsOnlineResponse.occupied"
}

// quote appends a string with the escapes of [marshal].
func quote(b []byte, text string) []byte {
	if strings.ContainsFunc(text, func(r rune) bool { return r < ' ' || r > '~' || r == '"' || r == '\\' }) {
		return append(b, marshal(text)...)
	}
	return append(append(append(b, '"'), text...), '"')
}

// compact appends JSON without its white space, because a line break ends a message of a stream.
func compact(b []byte, text string) []byte {
	out := bytes.NewBuffer(b)
	if err := json.Compact(out, []byte(text)); err != nil { // only a damaged store has such a text
		return quote(b, text)
	}
	return out.Bytes()
}

// batchErrors gives the errors in a batch the form of the error of a call. It
// remembers the last one, because an overloaded fleet rejects whole batches.
type batchErrors struct {
	last *routerv1.PublishError
	form []byte
}

func (b *batchErrors) text(m proto.Message) []byte {
	e, ok := m.(*routerv1.PublishError)
	if !ok {
		return nil
	}

	if !proto.Equal(e, b.last) {
		s := &spb.Status{Code: e.GetCode(), Message: e.GetMessage(), Details: e.GetDetails()}
		b.last = e
		b.form = marshal(newErrorResponse(status.FromProto(s), 0).Error)
	}
	return b.form
}
