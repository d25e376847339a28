package httpapi

import (
	"testing"
	"time"

	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/known/timestamppb"
	"pgregory.net/rapid"

	payloadv1 "github.com/skein-mesh/skein/proto/gen/skein/payload/v1"
	routerv1 "github.com/skein-mesh/skein/proto/gen/skein/router/v1"
)

func jsonPayload(text string) *payloadv1.Payload {
	return &payloadv1.Payload{Kind: &payloadv1.Payload_Json{Json: text}}
}

func TestTextOfAPage(t *testing.T) {
	at := timestamppb.New(time.Date(2027, 1, 2, 3, 4, 5, 600_000, time.UTC))
	page := &routerv1.HistoryResponse{Recovered: true, Cursor: "s:1:3", Messages: []*routerv1.Message{
		{Topic: "t", Event: "e", Payload: jsonPayload(`{"b": 1e999, "a":"<é>"}`), Cursor: "s:1:1", Published: at},
		{Topic: "é\u2028", Event: `"`, Payload: jsonPayload("{\r\n \"a\": 1\n}"), Traceparent: "p", Tracestate: "s"},
		{Topic: "t", Event: "e", Payload: &payloadv1.Payload{Kind: &payloadv1.Payload_Binary{Binary: []byte{255}}}},
	}}

	const want = `{"messages":[` +
		`{"topic":"t","event":"e","payload":{"b": 1e999, "a":"<é>"},` +
		`"cursor":"s:1:1","published":"2027-01-02T03:04:05.0006Z"},` +
		`{"topic":"é\u2028","event":"\"","payload":{"a":1},"traceparent":"p","tracestate":"s"},` +
		`{"topic":"t","event":"e","binary":"/w=="}` +
		`],"recovered":true,"cursor":"s:1:3","more":false}`
	if got := string(encode(page)); got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}

// The test sets the fields through their descriptors, so it also fails if the proto gets a new one.
func TestMessagesHaveTheFormOfTheirProto(t *testing.T) {
	derived := newResultWriter().Style
	derived.Optional = func(f protoreflect.FieldDescriptor) bool { return f.Name() != "topic" && f.Name() != "event" }

	rapid.Check(t, func(t *rapid.T) {
		m := new(routerv1.Message)
		fields := m.ProtoReflect().Descriptor().Fields()
		for i := range fields.Len() {
			if f := fields.Get(i); rapid.Bool().Draw(t, "set") {
				m.ProtoReflect().Set(f, drawValue(t, f))
			}
		}

		got, want := newResultWriter().appendMessage(nil, m), derived.Append(nil, m.ProtoReflect())
		if string(got) != string(want) {
			t.Fatalf("got  %s\nwant %s", got, want)
		}
	})
}

func drawValue(t *rapid.T, f protoreflect.FieldDescriptor) protoreflect.Value {
	switch f.Name() {
	case "published":
		at := time.UnixMicro(rapid.Int64Range(0, 1<<52).Draw(t, "time"))
		return protoreflect.ValueOfMessage(timestamppb.New(at).ProtoReflect())
	case "payload":
		binary := &payloadv1.Payload{Kind: &payloadv1.Payload_Binary{Binary: []byte("any")}}
		payloads := []*payloadv1.Payload{{}, binary, jsonPayload(""), jsonPayload("7"), jsonPayload("[\n1]")}
		return protoreflect.ValueOfMessage(rapid.SampledFrom(payloads).Draw(t, "payload").ProtoReflect())
	}
	return protoreflect.ValueOfString(rapid.String().Draw(t, "text"))
}
