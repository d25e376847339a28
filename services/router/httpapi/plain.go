package httpapi

import (
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/skein-mesh/skein/internal/limits"
	"github.com/skein-mesh/skein/pkg/phx"
	payloadv1 "github.com/skein-mesh/skein/proto/gen/skein/payload/v1"
	routerv1 "github.com/skein-mesh/skein/proto/gen/skein/router/v1"
)

// decodePlain reads a publish or a batch without a translation for protojson, if its fields have
// their usual types. It leaves everything else to [decode], which also finds the words for errors.
func decodePlain(text []byte, request proto.Message) bool {
	switch r := request.(type) {
	case *routerv1.PublishRequest:
		return plainMessage(text, r) && phx.Valid(text)
	case *routerv1.PublishBatchRequest:
		return plainBatch(text, r) && phx.Valid(text)
	}
	return false
}

func plainBatch(text []byte, r *routerv1.PublishBatchRequest) bool {
	lists := 0
	for name, list := range phx.Each(text) {
		if lists++; lists > 1 || string(name) != "messages" || list[0] != '[' {
			return false
		}
		for element := range phx.Elements(list) {
			m := new(routerv1.PublishRequest)
			if r.Messages = append(r.Messages, m); len(r.GetMessages()) > limits.List || !plainMessage(element, m) {
				return false
			}
		}
	}
	return lists == 1
}

func plainMessage(text []byte, r *routerv1.PublishRequest) bool {
	m, seen := r.ProtoReflect(), uint64(0)
	for name, value := range phx.Each(text) {
		field := fieldOf(m.Descriptor(), name)
		if field == nil || seen&(1<<field.Index()) != 0 {
			return false
		}
		seen |= 1 << field.Index()
		switch kind := field.Kind(); {
		case field.Name() == payloadField && value[0] == '{':
			r.Payload = &payloadv1.Payload{Kind: &payloadv1.Payload_Json{Json: string(value)}}
		case kind == protoreflect.BoolKind && (string(value) == "true" || string(value) == "false"):
			m.Set(field, protoreflect.ValueOfBool(value[0] == 't'))
		case kind == protoreflect.StringKind && value[0] == '"' && len(value) <= limits.Text:
			content, _ := phx.Term(value).Text() // the caller validates the text
			m.Set(field, protoreflect.ValueOfString(content))
		default:
			return false
		}
	}
	return seen != 0
}
