package phx_test

import (
	"bytes"
	"encoding/json"
	"reflect"
	"regexp"
	"testing"

	"github.com/skein-mesh/skein/pkg/channel"
	"github.com/skein-mesh/skein/pkg/phx"
)

// oneEvent matches the text of exactly one server-sent event without an id.
var oneEvent = regexp.MustCompile(`\A(?:event: ([^\r\n]+)\n)?data: ([^\r\n]+)\n\n\z`)

// No topic, name or payload can add a field or an event, and all of them arrive unchanged.
func FuzzStream(f *testing.F) {
	for _, event := range []string{"entry", "open", "error", " a: b", "a\ndata: b", "a\r\rid: 1", "\x00", `data: {"payload":1}`} {
		f.Add("room:\n1", event, []byte("{\r\n\"a\":\n\n[\"\\n\"]}\n"), false)
		f.Add("room:1", event, []byte("\n\n\xff"), true)
	}
	f.Fuzz(func(t *testing.T, topic, event string, payload []byte, binary bool) {
		var want any
		text := payload
		if binary {
			text, _ = json.Marshal(map[string][]byte{"_skein_b64": append([]byte{}, payload...)})
		}
		if channel.ValidateTopic(topic) != nil || channel.ValidateEvent(event) != nil || !phx.Valid(text) || json.Unmarshal(text, &want) != nil {
			return
		}
		at := channel.Position{Epoch: 7, Offset: 9}
		sent := bytes.Clone(payload)
		frame, err := phx.Stream.BroadcastAt(channel.Broadcast{Topic: topic, Event: event, Payload: sent, Binary: binary, Position: at})
		if err != nil || !bytes.Equal(sent, payload) {
			t.Fatalf("error %v, and the payload is %q afterwards", err, sent)
		}
		e := phx.ParseStreamEvent(frame)
		fields := oneEvent.FindSubmatch(e.Text)
		if fields == nil {
			t.Fatalf("%q is not one event", e.Text)
		}
		if name := string(fields[1]); name != "" && name != event || name == "open" || name == "error" || name == "" && event == "entry" {
			t.Errorf("%q has the name %q", event, name)
		}
		var data map[string]any
		if err := json.Unmarshal(fields[2], &data); err != nil || !reflect.DeepEqual(data, map[string]any{"topic": topic, "event": event, "payload": want}) {
			t.Errorf("got %s, error %v", fields[2], err)
		}
		var got any
		if err := json.Unmarshal(e.Payload(), &got); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("the payload is %s, error %v", e.Payload(), err)
		}
		if phx.Term(e.Ref) != phx.Text(at.String()) || phx.Term(e.Topic) != phx.Text(topic) || phx.Term(e.Event) != phx.Text(event) {
			t.Errorf("the terms are %s, %s and %s", e.Ref, e.Topic, e.Event)
		}
	})
}
