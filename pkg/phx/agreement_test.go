package phx_test

import (
	"bytes"
	"encoding/json"
	"reflect"
	"slices"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/skein-mesh/skein/pkg/channel"
	"github.com/skein-mesh/skein/pkg/phx"
	"github.com/skein-mesh/skein/pkg/wsframe"
)

// disputed returns texts that JSON parsers read differently, alone and inside of other values.
func disputed() (texts []string) {
	for _, value := range []string{
		`"Rocket team \ud83d"`, `"\ude00\ud83d"`, `"\ud83d\ud83d\ude00"`, `"\ud83d\u0041"`, `"\ud83d\u"`, `"\ufffd\u0000"`,
		`"\x"`, `"\"`, `"a"b"`, `"a`, `"`, "\"\n\"", "\"\xff\xf0\x9f\x9a\"", "\"\xed\xa0\x80\"", `"é🚀"`, "\ufeff{}",
		`1e999`, `-0`, `01`, `1.`, `nul`, ``, ` [ ] `, `[1,]`, `{"a":1,"\u0061":2}`, `{"a":1{"b":2}`, `{"a":[],"b":[1],"c":[1,2]}`, nested(phx.MaxDepth + 1),
		strings.Repeat(`[{"a":`, phx.MaxDepth) + `1` + strings.Repeat(`}]`, phx.MaxDepth),
	} {
		texts = append(texts, value, `[`+value+`, 2]`, `{"payload":`+value+`,"event":"e"}`, `{`+value+`:1,"event":`+value+`}`)
	}
	return texts
}

// FuzzReaders compares all functions that read JSON with encoding/json.
func FuzzReaders(f *testing.F) {
	for _, text := range disputed() {
		f.Add([]byte(text))
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		wellFormed := json.Valid(data) && utf8.Valid(data)
		if phx.WellFormed(data) != wellFormed {
			t.Errorf("WellFormed(%q) is not %v", data, wellFormed)
		}
		if valid := phx.Valid(data); valid && !wellFormed || !valid && wellFormed && !refused(data, make([]json.RawMessage, 2)) {
			t.Errorf("Valid(%q) is %v", data, valid)
		}
		compareText(t, bytes.Trim(data, " \t\r\n"))
		compareMembers(t, data)
		compareElements(t, data)
	})
}

func compareText(t *testing.T, data []byte) {
	t.Helper()
	var want string
	isText := bytes.HasPrefix(data, []byte(`"`)) && json.Unmarshal(data, &want) == nil
	if got, ok := phx.Term(data).Text(); got != want || ok != isText {
		t.Errorf("%q has the text %q, %v; want %q, %v", data, got, ok, want, isText)
	}
}

func compareMembers(t *testing.T, data []byte) {
	t.Helper()
	got, want := map[string]json.RawMessage{}, map[string]json.RawMessage{}
	for name, value := range phx.Each(data) {
		if got[string(name)] = value; !json.Valid(value) {
			t.Errorf("%q has the member %q", data, value)
		}
	}
	if !json.Valid(data) {
		return
	}
	_ = json.Unmarshal(data, &want) // other values have no members
	if len(got)+len(want) > 0 && !reflect.DeepEqual(got, want) {
		t.Errorf("%q has the members %q, want %q", data, got, want)
	}
	var long []byte
	for name, value := range phx.Each(data) {
		if phx.LongerThan(value, 1) {
			long = append([]byte{}, name...)
			break
		}
	}
	if name, found := phx.LongList(data, 1); found != (long != nil) || !bytes.Equal(name, long) {
		t.Errorf("%q has the long list %q, %v; want %q", data, name, found, long)
	}
	if values := phx.Members(data, "a", "event"); !bytes.Equal(values[0], want["a"]) || !bytes.Equal(values[1], want["event"]) {
		t.Errorf("%q has the values %q, want those of %q", data, values, want)
	}
}

func compareElements(t *testing.T, data []byte) {
	t.Helper()
	got := slices.Collect(phx.Elements(data))
	if phx.LongerThan(data, len(got)) || len(got) > 0 && !phx.LongerThan(data, len(got)-1) {
		t.Errorf("LongerThan does not count %d elements in %q", len(got), data)
	}
	var want []json.RawMessage
	_ = json.Unmarshal(data, &want) // other values have no elements
	if json.Valid(data) && !slices.EqualFunc(got, want, func(a []byte, b json.RawMessage) bool { return bytes.Equal(a, b) }) {
		t.Errorf("%q has the elements %q, want %q", data, got, want)
	}
}

// The scanner reads strings eight bytes at a time.
func TestEveryByteIsSeenAtEveryPlaceOfAString(t *testing.T) {
	t.Parallel()
	for at := 1; at <= 20; at++ {
		for c := range 256 {
			data := []byte(`"` + strings.Repeat("!", 20) + `"`)
			if data[at] = byte(c); phx.Valid(data) != (json.Valid(data) && utf8.Valid(data)) {
				t.Errorf("Valid(%q) is %v", data, phx.Valid(data))
			}
		}
	}
}

func TestBackendsCanNestAsDeeplyAsEncodingJSON(t *testing.T) {
	t.Parallel()
	for _, depth := range []int{phx.MaxBackendDepth, phx.MaxBackendDepth + 1} {
		if data := []byte(nested(depth)); phx.WellFormed(data) != json.Valid(data) {
			t.Errorf("%d levels: WellFormed is not %v", depth, json.Valid(data))
		}
	}
}

// parsed returns the value that encoding/json reads.
func parsed(t *testing.T, text []byte) (value any) {
	t.Helper()
	d := json.NewDecoder(bytes.NewReader(text))
	d.UseNumber()
	if err := d.Decode(&value); err != nil || !json.Valid(text) || !utf8.Valid(text) {
		t.Fatalf("%q is not JSON in UTF-8: %v", text, err)
	}
	return value
}

// FuzzEncoders reads all kinds of text frames with encoding/json.
func FuzzEncoders(f *testing.F) {
	for _, text := range disputed() {
		f.Add(text, []byte(text))
	}
	f.Fuzz(func(t *testing.T, name string, payload []byte) {
		if !phx.WellFormed(slices.Concat([]byte("[[["), payload, []byte("]]]"))) || !phx.WellFormed(payload) {
			payload = []byte("{}")
		}
		text, term, value := string([]rune(name)), phx.Text(name), parsed(t, payload)
		reason := map[string]any{"reason": text}
		reply := func(status string, response any) any { return map[string]any{"status": status, "response": response} }
		b := channel.Broadcast{Topic: name, Event: name, Payload: payload}
		for _, v := range []phx.Version{phx.V2, phx.V1, phx.Supabase} {
			check := func(f wsframe.Frame, joinRef, ref any, event string, payload any) {
				var want any = []any{joinRef, ref, text, event, payload}
				if v == phx.V1 {
					want = map[string]any{"ref": ref, "topic": text, "event": event, "payload": payload}
				}
				if got := parsed(t, f.Payload()); !reflect.DeepEqual(got, want) {
					t.Errorf("%s is not %v", f.Payload(), want)
				}
			}
			encoded := func(f wsframe.Frame, err error) wsframe.Frame {
				if err != nil {
					t.Fatal(err)
				}
				return f
			}
			check(v.OK(term, term, term), text, text, "phx_reply", reply("ok", map[string]any{}))
			check(v.Refusal(term, term, term, name), text, text, "phx_reply", reply("error", reason))
			check(v.Error(term, term, name), text, text, "phx_error", reason)
			check(v.Close(term, term, "r"+name), text, text, "phx_close", map[string]any{"reason": "r" + text})
			check(encoded(v.Reply(phx.Reply{JoinRef: term, Ref: term, Topic: term, Status: name, Response: payload})), text, text, "phx_reply", reply(text, value))
			check(encoded(v.Push(phx.Push{JoinRef: term, Topic: term, Event: name, Payload: payload})), text, nil, text, value)
			check(encoded(v.Broadcast(b)), nil, nil, text, value)
			check(encoded(v.BroadcastAt(b)), nil, nil, text, value)
		}
		compareEnvelopes(t, payload, value)
	})
}

// compareEnvelopes checks that Supabase clients receive the whole payload, live and in a replay.
func compareEnvelopes(t *testing.T, payload []byte, value any) {
	t.Helper()
	for _, encode := range []func(channel.Broadcast) (wsframe.Frame, error){phx.V1.SupabaseBroadcast, phx.V1.Replayed} {
		f, err := encode(channel.Broadcast{Topic: "t", Event: "e", Payload: payload})
		if err != nil {
			t.Fatal(err)
		}
		message, _ := parsed(t, f.Payload()).(map[string]any)
		if envelope, _ := message["payload"].(map[string]any); envelope["event"] != "e" || !reflect.DeepEqual(envelope["payload"], value) {
			t.Errorf("%s does not contain %s", f.Payload(), payload)
		}
	}
	members, _ := value.(map[string]any)
	want, _ := members["event"].(string)
	if got := phx.SupabaseEvent(channel.Broadcast{Event: "broadcast", Payload: payload}); got != want {
		t.Errorf("%s has the event %q, want %q", payload, got, want)
	}
}

// readAll passes data to every function that reads JSON.
func readAll(data []byte) {
	phx.Valid(data)
	phx.WellFormed(data)
	phx.Term(data).Text()
	phx.Members(data, "a")
	phx.LongerThan(data, len(data))
	phx.LongList(data, len(data))
	phx.WithMember(data, "a", []byte("1"))
	phx.AppendText(nil, string(data))
}
