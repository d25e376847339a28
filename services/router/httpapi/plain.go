package httpapi

import (
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/skein-mesh/skein/internal/limits"
	"github.com/skein-mesh/skein/pkg/phx"
	payloadv1 "github.com/skein-mesh/skein/proto/gen/skein/payload/v1"
	routerv1 "github.com/skein-mesh/skein/proto/gen/skein/router/v1"
)

// decodePlain reads a publish or a batch without descriptors, if its fields have their usual types. That saves
// about an eighth of the CPU time of a batch. It leaves everything else to [decode], which also finds the words for errors.
func decodePlain(text []byte, request proto.Message) bool {
	switch r := request.(type) {
	case *routerv1.PublishRequest:
		decoded := plainMessage(text, r)
		return decoded && phx.Valid(text)
	case *routerv1.PublishBatchRequest:
		decoded := plainBatch(text, r)
		return decoded && phx.Valid(text)
	}
	return false
}

func plainBatch(text []byte, r *routerv1.PublishBatchRequest) bool {
	lists := 0
	for name, list := range phx.Each(text) {
		lists++
		if lists > 1 || string(name) != "messages" || list[0] != '[' {
			return false
		}

		for element := range phx.Elements(list) {
			m := new(routerv1.PublishRequest)
			r.Messages = append(r.Messages, m)
			if len(r.GetMessages()) > limits.List {
				return false
			}
			decoded := plainMessage(element, m)
			if !decoded {
				return false
			}
		}
	}
	return lists == 1
}

func plainMessage(text []byte, r *routerv1.PublishRequest) bool {
	var room [8]any
	seen := room[:0]
	for name, value := range phx.Each(text) {
		field := plainField(r, name)
		if slices.Contains(seen, field) {
			return false
		}
		usualType := setPlain(field, value)
		if !usualType {
			return false
		}
		seen = append(seen, field)
	}
	return len(seen) > 0
}

// plainField returns a pointer to the field of r with a name, or nil. Reflection would cost more
// than the rest of the decoding.
func plainField(r *routerv1.PublishRequest, name []byte) any {
	switch string(name) {
	case "topic":
		return &r.Topic
	case "event":
		return &r.Event
	case "payload":
		return &r.Payload
	case "idempotency_key", "idempotencyKey":
		return &r.IdempotencyKey
	case "exclude_connection_id", "excludeConnectionId":
		return &r.ExcludeConnectionId
	case "exclude_user", "excludeUser":
		return &r.ExcludeUser
	case "skip_history", "skipHistory":
		return &r.SkipHistory
	case "latest_key", "latestKey":
		return &r.LatestKey
	case "traceparent":
		return &r.Traceparent
	case "tracestate":
		return &r.Tracestate
	}
	return nil
}

// setPlain sets a result of [plainField], and reports whether value has its usual type.
func setPlain(field any, value []byte) bool {
	switch field := field.(type) {
	case **payloadv1.Payload:
		if value[0] != '{' {
			return false
		}
		*field = &payloadv1.Payload{Kind: &payloadv1.Payload_Json{Json: string(value)}}
		return true
	case *bool:
		*field = string(value) == "true"
		return *field || string(value) == "false"
	case *string:
		if value[0] != '"' || len(value) > limits.Text {
			return false
		}
		*field, _ = phx.Term(value).Text() // the caller validates the text
		return true
	}
	return false
}
