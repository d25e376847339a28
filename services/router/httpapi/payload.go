package httpapi

import (
	"encoding/json"
	"strings"
	"time"

	spb "google.golang.org/genproto/googleapis/rpc/status"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	payloadv1 "github.com/skein-mesh/skein/proto/gen/skein/payload/v1"
	routerv1 "github.com/skein-mesh/skein/proto/gen/skein/router/v1"
)

// message is the JSON form of a message that a subscriber receives.
type message struct {
	Topic     string          `json:"topic"`
	Event     string          `json:"event"`
	Payload   json.RawMessage `json:"payload,omitempty"`
	Binary    []byte          `json:"binary,omitzero"` // base64
	Cursor    string          `json:"cursor,omitempty"`
	Published *time.Time      `json:"published,omitempty"`

	Traceparent string `json:"traceparent,omitempty"`
	Tracestate  string `json:"tracestate,omitempty"`
}

func newMessage(m *routerv1.Message) message {
	result := message{Topic: m.GetTopic(), Event: m.GetEvent(), Cursor: m.GetCursor(), Traceparent: m.GetTraceparent(), Tracestate: m.GetTracestate()}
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

// text is [marshal], without reflection for the usual result.
func (r publishResult) text() []byte {
	both := r.Owner + r.Cursor
	if r.Owner == "" || r.Error != nil || r.Warning != "" || !printableASCII(both) || strings.ContainsAny(both, `"\`) {
		return marshal(r)
	}
	text := append(append(make([]byte, 0, len(both)+32), `{"owner":"`...), r.Owner...)
	if r.Cursor != "" {
		text = append(append(text, `","cursor":"`...), r.Cursor...)
	}
	return append(text, `"}`...)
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
