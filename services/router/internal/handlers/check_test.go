package handlers

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/skein-mesh/skein/internal/limits"
	"github.com/skein-mesh/skein/pkg/channel"
	handlerv1 "github.com/skein-mesh/skein/proto/gen/skein/handler/v1"
	payloadv1 "github.com/skein-mesh/skein/proto/gen/skein/payload/v1"
)

func jsonOf(text string) *payloadv1.Payload {
	return &payloadv1.Payload{Kind: &payloadv1.Payload_Json{Json: text}}
}

func binary(size int) *payloadv1.Payload {
	return &payloadv1.Payload{Kind: &payloadv1.Payload_Binary{Binary: make([]byte, size)}}
}

func event(name string, p *payloadv1.Payload) *handlerv1.Event {
	return &handlerv1.Event{Name: name, Payload: p}
}

func text(size int) string { return strings.Repeat("x", size) }

func TestCheckConnect(t *testing.T) {
	for want, resp := range map[string]*handlerv1.ConnectResponse{
		"": {User: text(MaxName), Assigns: " {\"a\":1}\n", Rejection: &handlerv1.Rejection{HttpStatus: 429, Reason: text(MaxReason)}},
		"rejection.http_status: must be 400 to 599, got 200": {Rejection: &handlerv1.Rejection{HttpStatus: 200}},
		"rejection.reason: must be at most 4096 bytes":       {Rejection: &handlerv1.Rejection{Reason: text(MaxReason + 1)}},
		"user: must be at most 1024 bytes, got 1025":         {User: text(MaxName + 1)},
		"assigns: must be a JSON object":                     {Assigns: " [1]"},
		"assigns: must be JSON text":                         {Assigns: "{"},
	} {
		compare(t, checkResponse(&handlerv1.ConnectRequest{}, resp), want)
	}
}

func TestNullInClaimsMeansMissingUnlessThatAllowsMore(t *testing.T) {
	for _, c := range []struct{ claims, passed, problem string }{
		{`{"exp": null, "team":7}`, `{"team":7}`, ""},
		{`{"sub":null,"nbf":null,"exp":5}`, `{"exp":5}`, ""},
		{`{"team":null, "plan":{"exp":null}}`, `{"team":null, "plan":{"exp":null}}`, ""},
		{`{"topics":null}`, `{"topics":null}`, "claims: claim topics: must be a list"},
		{`{"push":null}`, `{"push":null}`, "claims: claim push: must be a list"},
		{`{"exp":null`, `{"exp":null`, "claims: must be JSON text"},
	} {
		resp := &handlerv1.ConnectResponse{Claims: c.claims}
		compare(t, checkResponse(&handlerv1.ConnectRequest{}, resp), c.problem)
		if resp.GetClaims() != c.passed {
			t.Errorf("%s: the edge gets %s, want %s", c.claims, resp.GetClaims(), c.passed)
		}
	}
}

func TestCheckJoin(t *testing.T) {
	req := &handlerv1.JoinRequest{Caller: caller("room:1")}
	for want, resp := range map[string]*handlerv1.JoinResponse{
		"": {
			Reply: jsonOf("[1]"), Assigns: "{}", Pushes: []*handlerv1.Event{event("a", nil), event("b", binary(limits.Payload))},
			Presence: &handlerv1.Presence{Key: "ann"},
		},
		"reply.json: must be JSON text":                     {Reply: jsonOf("")},
		"reply.json: must be at most 15000000 bytes":        {Reply: jsonOf(text(limits.Payload + 1))},
		"reply.binary: must be at most 15000000 bytes":      {Reply: binary(limits.Payload + 1)},
		"pushes: must be at most 1000, got 1001":            {Pushes: slices.Repeat([]*handlerv1.Event{event("a", nil)}, MaxEvents+1)},
		"pushes[1].name: event: must be 1 to 255 bytes":     {Pushes: []*handlerv1.Event{event("a", nil), nil}},
		"pushes[0].name: event: must be 1 to 255 bytes,":    {Pushes: []*handlerv1.Event{event(text(256), nil)}},
		`pushes[0].name: event: "phx_reply" is reserved`:    {Pushes: []*handlerv1.Event{event("phx_reply", nil)}},
		"pushes[0].payload.json: must be JSON text":         {Pushes: []*handlerv1.Event{event("a", jsonOf("{}}"))}},
		"presence.key: must be 1 to 1024 bytes, got 0":      {Presence: &handlerv1.Presence{}},
		"presence.meta: must be a JSON object":              {Presence: &handlerv1.Presence{Key: "a", Meta: "1"}},
		"response: must be at most 16777216 bytes, got 178": {Pushes: slices.Repeat([]*handlerv1.Event{event("a", binary(1<<20))}, 17)},
	} {
		compare(t, checkResponse(req, resp), want)
	}
	long := &handlerv1.JoinRequest{Caller: caller(text(channel.MaxBinaryTopicLen + 1))}
	compare(t, checkResponse(long, &handlerv1.JoinResponse{Reply: jsonOf("{}")}), "")
	compare(t, checkResponse(long, &handlerv1.JoinResponse{Reply: binary(1)}), "reply.binary: must be JSON in a topic of more than 255 bytes")
}

func TestCheckPush(t *testing.T) {
	req := &handlerv1.PushRequest{Caller: caller("room:1")}
	broadcast := func(topic string, e *handlerv1.Event) *handlerv1.PushResponse {
		return &handlerv1.PushResponse{Broadcasts: []*handlerv1.Broadcast{{Topic: topic, Event: e}}}
	}
	for want, resp := range map[string]*handlerv1.PushResponse{
		"": {
			Reply: &handlerv1.Reply{Status: text(MaxStatus), Response: jsonOf("null")}, Stop: true,
			Broadcasts: []*handlerv1.Broadcast{{Event: event("a", binary(1))}, {Topic: "other", Event: event("b", jsonOf(`"x"`))}},
			Presence:   &handlerv1.PushResponse_Track{Track: &handlerv1.Presence{Key: "ann", Meta: "{}"}},
		},
		"reply.status: must be at most 255 bytes, got 256":      {Reply: &handlerv1.Reply{Status: text(MaxStatus + 1)}},
		"reply.response.json: must be JSON text":                {Reply: &handlerv1.Reply{Response: jsonOf("nope")}},
		"assigns: must be a JSON object":                        {Assigns: "null"},
		"pushes[0].name: event: must be 1 to 255 bytes":         {Pushes: []*handlerv1.Event{{}}},
		"broadcasts: must be at most 1000, got 1001":            {Broadcasts: make([]*handlerv1.Broadcast, MaxEvents+1)},
		"broadcasts[0]: topic: must be 1 to 1024 bytes":         broadcast(text(channel.MaxTopicLen+1), event("a", nil)),
		`broadcasts[0]: topic: "phoenix" is reserved`:           broadcast("phoenix", event("a", nil)),
		"broadcasts[0].event.name: event: must be":              broadcast("", nil),
		"broadcasts[0].event.payload.binary: must be JSON in a": broadcast(text(channel.MaxBinaryTopicLen+1), event("a", binary(1))),
		"broadcasts[0].idempotency_key: must be at most 255":    {Broadcasts: []*handlerv1.Broadcast{{Event: event("a", nil), IdempotencyKey: text(256)}}},
		"track.key: must be 1 to 1024 bytes, got 0":             {Presence: &handlerv1.PushResponse_Track{Track: &handlerv1.Presence{}}},
	} {
		compare(t, checkResponse(req, resp), want)
	}
}

func compare(t *testing.T, err error, want string) {
	t.Helper()
	if err == nil && want != "" || err != nil && (want == "" || !strings.HasPrefix(err.Error(), want)) {
		t.Errorf("got %v, want %q", err, want)
	}
}

// Clients can receive every response that passes the check.
func FuzzCheckPush(f *testing.F) {
	for _, seed := range []*handlerv1.PushResponse{
		{},
		{Reply: &handlerv1.Reply{Status: "ok", Response: jsonOf(`{"a":1}`)}, Assigns: "{}"},
		{Pushes: []*handlerv1.Event{event("a", binary(3))}, Broadcasts: []*handlerv1.Broadcast{{Topic: "t", Event: event("b", jsonOf("[]"))}}},
	} {
		wire, err := proto.Marshal(seed)
		if err != nil {
			f.Fatal(err)
		}
		f.Add(wire)
	}
	req := &handlerv1.PushRequest{Caller: caller("room:1")}
	f.Fuzz(func(t *testing.T, wire []byte) {
		var resp handlerv1.PushResponse
		if proto.Unmarshal(wire, &resp) != nil || checkResponse(req, &resp) != nil {
			return
		}
		for _, e := range resp.GetPushes() {
			if channel.ValidateEvent(e.GetName()) != nil {
				t.Errorf("event %q", e.GetName())
			}
			if kind, ok := e.GetPayload().GetKind().(*payloadv1.Payload_Json); ok && !json.Valid([]byte(kind.Json)) {
				t.Errorf("payload %q", kind.Json)
			}
		}
		if a := resp.GetAssigns(); len(a) > 0 && json.Unmarshal([]byte(a), &map[string]any{}) != nil {
			t.Errorf("assigns %q", a)
		}
	})
}

// Every method is retried, except a push, because it can have effects.
func TestServiceConfigHasEveryMethod(t *testing.T) {
	var config struct {
		MethodConfig []struct {
			Name        []struct{ Service, Method string }
			RetryPolicy *struct{}
		}
	}
	if err := json.Unmarshal(fmt.Appendf(nil, serviceConfig, repeatableMethods()), &config); err != nil {
		t.Fatal(err)
	}
	service := handlerv1.File_skein_handler_v1_handler_proto.Services().ByName("ChannelHandler")
	named := 0
	for _, c := range config.MethodConfig {
		for _, n := range c.Name {
			named++
			if n.Service != string(service.FullName()) || service.Methods().ByName(protoreflect.Name(n.Method)) == nil {
				t.Errorf("%s/%s is not a method", n.Service, n.Method)
			}
			if retried := c.RetryPolicy != nil; retried == (n.Method == "Push") {
				t.Errorf("%s is retried: %v", n.Method, retried)
			}
		}
	}
	if named != service.Methods().Len()-1 {
		t.Errorf("%d of %d methods have a rule", named, service.Methods().Len())
	}
}
