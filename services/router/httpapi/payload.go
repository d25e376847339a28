package httpapi

import (
	"encoding/json"
	"errors"
	"time"

	spb "google.golang.org/genproto/googleapis/rpc/status"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	payloadv1 "github.com/skein-mesh/skein/proto/gen/skein/payload/v1"
	routerv1 "github.com/skein-mesh/skein/proto/gen/skein/router/v1"
)

// Names of fields in JSON. Over HTTP, the field payload contains the JSON object itself,
// and binary payloads have their own field.
const (
	payloadField  = "payload"
	binaryField   = "binary"
	messagesField = "messages"
)

// wrapPayload converts the payload of a message to the JSON form of its proto, in which
// the object is a string. Otherwise protojson would change the order of keys and large
// integers. Text that is not a message is returned unchanged, and protojson rejects it.
func wrapPayload(text []byte) ([]byte, error) {
	message, ok := parse[map[string]json.RawMessage](text)
	if !ok || message[payloadField] == nil && message[binaryField] == nil {
		return text, nil
	}
	if err := wrap(message); err != nil {
		return nil, err
	}
	return json.Marshal(message)
}

// wrapPayloads does the same as [wrapPayload] for all messages of a batch.
func wrapPayloads(text []byte) ([]byte, error) {
	batch, ok := parse[map[string]json.RawMessage](text)
	if !ok || batch[messagesField] == nil {
		return text, nil
	}
	messages, ok := parse[[]map[string]json.RawMessage](batch[messagesField])
	if !ok {
		return nil, errors.New("messages: must be a list of JSON objects")
	}
	for _, m := range messages {
		if err := wrap(m); err != nil {
			return nil, err
		}
	}
	wrapped, err := json.Marshal(messages)
	if err != nil {
		return nil, err
	}
	batch[messagesField] = wrapped
	return json.Marshal(batch)
}

// parse parses text as a T; ok is false if it is not valid.
func parse[T any](text []byte) (parsed T, ok bool) {
	ok = json.Unmarshal(text, &parsed) == nil
	return parsed, ok
}

func wrap(message map[string]json.RawMessage) error {
	payload, binary := take(message, payloadField), take(message, binaryField)
	var err error
	switch {
	case payload == nil && binary == nil:
	case payload != nil && binary != nil:
		err = errors.New("set either payload or binary, not both")
	case binary != nil:
		message[payloadField], err = json.Marshal(map[string]json.RawMessage{"binary": binary})
	case payload[0] != '{':
		err = errors.New("payload: must be a JSON object")
	default:
		message[payloadField], err = json.Marshal(map[string]string{"json": string(payload)})
	}
	return err
}

// take removes a field and returns its value, or nil if it is missing or null.
func take(message map[string]json.RawMessage, field string) json.RawMessage {
	value := message[field]
	delete(message, field)
	if string(value) == "null" {
		return nil
	}
	return value
}

// message is the JSON form of a message that a subscriber receives.
type message struct {
	Topic     string          `json:"topic"`
	Event     string          `json:"event"`
	Payload   json.RawMessage `json:"payload,omitempty"`
	Binary    []byte          `json:"binary,omitzero"` // base64
	Cursor    string          `json:"cursor,omitempty"`
	Published *time.Time      `json:"published,omitempty"`
}

func newMessage(m *routerv1.Message) message {
	result := message{Topic: m.GetTopic(), Event: m.GetEvent(), Cursor: m.GetCursor()}
	if at := m.GetPublished(); at != nil {
		published := at.AsTime()
		result.Published = &published
	}
	switch kind := m.GetPayload().GetKind().(type) {
	case *payloadv1.Payload_Binary:
		result.Binary = append([]byte{}, kind.Binary...)
	case *payloadv1.Payload_Json:
		result.Payload = json.RawMessage(kind.Json)
	}
	return result
}

// batchResponse is the JSON form of the results of a batch.
type batchResponse struct {
	Results []publishResult `json:"results"`
}

// publishResult is the JSON form of the result of one message.
type publishResult struct {
	Owner   string     `json:"owner,omitempty"`
	Cursor  string     `json:"cursor,omitempty"`
	Error   *errorBody `json:"error,omitempty"`
	Warning string     `json:"warning,omitempty"`
}

func newBatchResponse(resp *routerv1.PublishBatchResponse) batchResponse {
	results := make([]publishResult, 0, len(resp.GetResults()))
	for i, r := range resp.GetResults() {
		result := publishResult{Owner: r.GetOwner(), Cursor: r.GetCursor(), Warning: r.GetWarning()}
		if e := r.GetError(); e != nil && i > 0 && proto.Equal(e, resp.GetResults()[i-1].GetError()) {
			result.Error = results[i-1].Error // an overloaded fleet rejects whole batches
		} else if e != nil {
			s := &spb.Status{Code: e.GetCode(), Message: e.GetMessage(), Details: e.GetDetails()}
			result.Error = &newErrorResponse(status.FromProto(s), 0).Error
		}
		results = append(results, result)
	}
	return batchResponse{results}
}

// historyResponse is the JSON form of a part of a history.
type historyResponse struct {
	Messages  []message `json:"messages"`
	Recovered bool      `json:"recovered"`
	Cursor    string    `json:"cursor"`
	More      bool      `json:"more"`
}

func newHistoryResponse(resp *routerv1.HistoryResponse) historyResponse {
	messages := make([]message, 0, len(resp.GetMessages()))
	for _, m := range resp.GetMessages() {
		messages = append(messages, newMessage(m))
	}
	return historyResponse{messages, resp.GetRecovered(), resp.GetCursor(), resp.GetMore()}
}
