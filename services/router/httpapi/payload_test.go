package httpapi

import (
	"bytes"
	"encoding/json"
	"testing"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"pgregory.net/rapid"

	"github.com/skein-mesh/skein/pkg/phx"
	payloadv1 "github.com/skein-mesh/skein/proto/gen/skein/payload/v1"
	routerv1 "github.com/skein-mesh/skein/proto/gen/skein/router/v1"
)

// Clients receive exactly the bytes of a published payload. Subscribers receive the same
// JSON without white space.
func TestPayloadsAreNotChanged(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		payload, err := json.Marshal(rapid.MapOf(rapid.String(), rapid.Float64()).Draw(t, "payload"))
		if err != nil {
			t.Fatal(err)
		}
		body := append([]byte(`{"payload" : `), payload...)
		body = append(body, `, "topic":"t", "event":"e"}`...)
		var m routerv1.PublishRequest
		if err := unmarshal(body, &m); err != nil || m.GetPayload().GetJson() != string(payload) {
			t.Fatalf("%s became %v, %v", body, &m, err)
		}
		text := encode(&routerv1.SubscribeResponse{
			Kind: &routerv1.SubscribeResponse_Message{Message: &routerv1.Message{Payload: m.GetPayload()}},
		})
		var line struct {
			Message struct{ Payload json.RawMessage }
		}
		var compact bytes.Buffer
		if json.Unmarshal(text, &line) != nil || json.Compact(&compact, payload) != nil {
			t.Fatalf("%s is not JSON", text)
		}
		if !bytes.Equal(line.Message.Payload, compact.Bytes()) || bytes.ContainsRune(text, '\n') {
			t.Fatalf("%s is shown as %s", payload, text)
		}
	})
}

// The payload of every accepted request is a JSON object.
func FuzzUnmarshal(f *testing.F) {
	for _, seed := range []string{
		`{"topic":"a","event":"e","payload":{"x":[1,{"payload":2}]}}`, `{"messages":[{"payload":{}},{"binary":"AA=="}]}`,
		`{"payload":null}`, `[]`, `{`, `null`, `{"messages":null}`, "{\"topic\":\"\xff\"}", `{"user":"u","connection_id":"7"}`,
		`{"user":7}`, "\ufeff{}", `{"payload":{"a":1e999}}`, `{"messages":[{"payload":{}}],"messages":null}`,
	} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, text []byte) {
		isObject := func(m *routerv1.PublishRequest) bool {
			payload, ok := m.GetPayload().GetKind().(*payloadv1.Payload_Json)
			return !ok || json.Unmarshal([]byte(payload.Json), &map[string]json.RawMessage{}) == nil
		}
		var m routerv1.PublishRequest
		if unmarshal(text, &m) == nil && !isObject(&m) {
			t.Errorf("%q became %v", text, &m)
		}
		var batch routerv1.PublishBatchRequest
		if unmarshal(text, &batch) == nil {
			for _, m := range batch.GetMessages() {
				if payload := m.GetPayload().GetJson(); payload != "" && !json.Valid([]byte(payload)) { // the service rejects other values than objects
					t.Errorf("%q became %v", text, m)
				}
			}
		}
		var d, direct routerv1.DisconnectRequest
		ours, theirs := unmarshal(text, &d), protojson.Unmarshal(text, &direct)
		if ours == nil && theirs != nil { // only we accept a byte order mark, and a number as the user
			text = bytes.TrimPrefix(text, []byte("\ufeff"))
			if user := phx.Members(text, "user")[0]; len(user) > 0 && string(user) == d.GetUser() {
				text = phx.WithMember(text, "user", []byte(phx.Text(d.GetUser())))
			}
			theirs = protojson.Unmarshal(text, &direct)
		}
		if (ours == nil) != (theirs == nil) || ours == nil && !proto.Equal(&d, &direct) {
			t.Errorf("%q: %v and %v", text, ours, theirs)
		}
	})
}
