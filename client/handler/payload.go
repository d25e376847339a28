package handler

import (
	"encoding/json"
	"fmt"
	"reflect"

	"github.com/skein-mesh/skein/client"
	handlerv1 "github.com/skein-mesh/skein/proto/gen/skein/handler/v1"
	payloadv1 "github.com/skein-mesh/skein/proto/gen/skein/payload/v1"
)

const errInvalidPayload = rejectionError("invalid payload")

// decodePayload decodes what a client has sent, so its errors are rejections.
func decodePayload[P any](payload *payloadv1.Payload) (P, error) {
	var value P
	binary, wantsBinary := any(&value).(*client.Binary)
	_, isBinary := payload.GetKind().(*payloadv1.Payload_Binary)
	if isBinary != wantsBinary {
		return value, errInvalidPayload
	}
	if isBinary {
		*binary = payload.GetBinary()
		return value, nil
	}

	text := payload.GetJson()
	if text == "" || text == "null" { // a function that takes a pointer must not get nil
		text = "{}"
	}

	err := json.Unmarshal([]byte(text), &value)
	if err != nil && rejectionIn(err) == nil {
		return value, errInvalidPayload
	}
	return value, err
}

// decodeState decodes claims or assigns. The backend has made these, so an error is its own fault.
func decodeState(name, text string, v any) error {
	if text == "" {
		return nil
	}

	if err := json.Unmarshal([]byte(text), v); err != nil {
		return fmt.Errorf("decode the %s: %w", name, err)
	}
	return nil
}

// encoder encodes the values of one response. It keeps the first error, which fails the call.
type encoder struct{ err error }

func (e *encoder) text(v any) string {
	value := reflect.ValueOf(v)
	nilMap := value.Kind() == reflect.Map && value.IsNil() // null is invalid for assigns and presences
	if v == nil || nilMap {
		return "{}"
	}

	text, err := json.Marshal(v)
	if err != nil && e.err == nil {
		e.err = fmt.Errorf("encode a %T for the response: %w", v, err)
	}
	return string(text)
}

func (e *encoder) payload(v any) *payloadv1.Payload {
	if binary, ok := v.(client.Binary); ok {
		return &payloadv1.Payload{Kind: &payloadv1.Payload_Binary{Binary: binary}}
	}
	return &payloadv1.Payload{Kind: &payloadv1.Payload_Json{Json: e.text(v)}}
}

func (e *encoder) event(name string, payload any) *handlerv1.Event {
	return &handlerv1.Event{Name: name, Payload: e.payload(payload)}
}
