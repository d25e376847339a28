package client

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"time"
	"unicode/utf8"

	payloadv1 "github.com/skein-mesh/skein/proto/gen/skein/payload/v1"
	routerv1 "github.com/skein-mesh/skein/proto/gen/skein/router/v1"
)

// Message is one event on a topic.
type Message struct {
	Topic string // 1 to 1024 bytes, such as "room:42"
	Event string // 1 to 255 bytes, such as "message"

	// Payload is a value that encoding/json encodes as an object, a [json.RawMessage]
	// with a JSON object, a [Binary], or nil for an empty object. In received messages,
	// it is a json.RawMessage or a Binary.
	Payload any

	// IdempotencyKey has at most 255 bytes. If the history of the topic has a message with
	// this key, the message is not published again. Therefore the client can repeat the
	// publish whenever its result is unknown. Only topics with a history accept a key.
	IdempotencyKey string

	ExcludeConnectionID string // a socket that does not receive the message
	ExcludeUser         string // a user whose channels do not receive the message
	SkipHistory         bool   // only the current subscribers receive the message

	// LatestKey names the value that the message updates, in at most 255 bytes. For a client
	// that falls behind, the message replaces a waiting one with the same topic, event and
	// key. It skips the history.
	LatestKey string

	// Traceparent and Tracestate are the W3C trace context of the message. Without them, a publish
	// continues the trace of its context. A received message has them if its trace is recorded;
	// see [Message.Context].
	Traceparent, Tracestate string

	// Of received messages only.
	Cursor    string    // position in the history of the topic; "" if it has none
	Published time.Time // time at which Skein received the message
}

// Binary is a payload that clients receive in a binary frame. The topic of such a message
// has at most 255 bytes.
type Binary []byte

// Decode decodes the JSON payload of a received message into v, like [json.Unmarshal].
func (m Message) Decode(v any) error {
	text, ok := m.Payload.(json.RawMessage)
	if !ok {
		return errors.New("the payload is not JSON")
	}
	return json.Unmarshal(text, v)
}

// encode converts a message for the API of the routers.
func (m Message) encode() (*routerv1.PublishRequest, error) {
	encoded := &routerv1.PublishRequest{
		Topic: m.Topic, Event: m.Event, IdempotencyKey: m.IdempotencyKey, LatestKey: m.LatestKey,
		ExcludeConnectionId: m.ExcludeConnectionID, ExcludeUser: m.ExcludeUser, SkipHistory: m.SkipHistory,
		Traceparent: traceField(m.Traceparent), Tracestate: traceField(m.Tracestate),
	}

	switch payload := m.Payload.(type) {
	case nil:
	case Binary:
		encoded.Payload = &payloadv1.Payload{Kind: &payloadv1.Payload_Binary{Binary: payload}}
	case json.RawMessage:
		encoded.Payload = jsonPayload(payload)
	default:
		text, err := json.Marshal(payload)
		if err != nil {
			return encoded, fmt.Errorf("payload: %w", err)
		}
		encoded.Payload = jsonPayload(text)
	}

	return encoded, cmp.Or(checkTexts(encoded), fits(encoded))
}

// checkTexts rejects a message that gRPC cannot encode, because it would fail its whole batch.
func checkTexts(m *routerv1.PublishRequest) error {
	for _, field := range [...]struct{ name, text string }{
		{"Topic", m.GetTopic()},
		{"Event", m.GetEvent()},
		{"Payload", m.GetPayload().GetJson()},
		{"IdempotencyKey", m.GetIdempotencyKey()},
		{"LatestKey", m.GetLatestKey()},
		{"ExcludeConnectionID", m.GetExcludeConnectionId()},
		{"ExcludeUser", m.GetExcludeUser()},
	} {
		if !utf8.ValidString(field.text) {
			return fmt.Errorf("%s: must be UTF-8", field.name)
		}
	}
	return nil
}

func jsonPayload(text []byte) *payloadv1.Payload {
	return &payloadv1.Payload{Kind: &payloadv1.Payload_Json{Json: string(text)}}
}

// decode converts a message from the API of the routers.
func decode(m *routerv1.Message) Message {
	decoded := Message{Topic: m.GetTopic(), Event: m.GetEvent(), Cursor: m.GetCursor(), Traceparent: m.GetTraceparent(), Tracestate: m.GetTracestate()}
	if at := m.GetPublished(); at != nil {
		decoded.Published = at.AsTime()
	}

	if payload, ok := m.GetPayload().GetKind().(*payloadv1.Payload_Binary); ok {
		decoded.Payload = Binary(payload.Binary)
	} else {
		decoded.Payload = json.RawMessage(m.GetPayload().GetJson())
	}
	return decoded
}
