package httpapi_test

import (
	"encoding/json"
	"net/http"
	"reflect"
	"slices"
	"strings"
	"testing"

	rpccode "google.golang.org/genproto/googleapis/rpc/code"
	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	payloadv1 "github.com/skein-mesh/skein/proto/gen/skein/payload/v1"
	presencev1 "github.com/skein-mesh/skein/proto/gen/skein/presence/v1"
	routerv1 "github.com/skein-mesh/skein/proto/gen/skein/router/v1"
	"github.com/skein-mesh/skein/services/router/httpapi"
)

func jsonPayload(text string) *payloadv1.Payload {
	return &payloadv1.Payload{Kind: &payloadv1.Payload_Json{Json: text}}
}

func binaryPayload(data ...byte) *payloadv1.Payload {
	return &payloadv1.Payload{Kind: &payloadv1.Payload_Binary{Binary: data}}
}

func withJSON(topic, text string) *routerv1.PublishRequest {
	return &routerv1.PublishRequest{Topic: topic, Event: "e", Payload: jsonPayload(text)}
}

func TestEveryMethod(t *testing.T) {
	const exact = `{"z": 9007199254740993, "a": [1e2, "<&>"], "z2": "é"}`
	for name, c := range map[string]struct {
		method, path, body string
		request            proto.Message
		response           string
	}{
		"publish an object": {
			"POST", "/v1/publish", `{"topic": "room:1", "event": "e", "payload": ` + exact + `}`,
			withJSON("room:1", exact),
			`{"owner":"r1"}`,
		},
		"publish bytes": {
			"POST", "/v1/publish", `{"topic":"room:1","event":"e","binary":"AAH/"}`,
			&routerv1.PublishRequest{Topic: "room:1", Event: "e", Payload: binaryPayload(0, 1, 255)},
			`{"owner":"r1"}`,
		},
		"publish without a payload": {
			"POST", "/v1/publish", `{"topic":"room:1","event":"e","payload":null}`,
			&routerv1.PublishRequest{Topic: "room:1", Event: "e"},
			`{"owner":"r1"}`,
		},
		"publish with a key": {
			"POST", "/v1/publish", `{"topic":"room:1","event":"e","idempotency_key":"k"}`,
			&routerv1.PublishRequest{Topic: "room:1", Event: "e", IdempotencyKey: "k"},
			`{"owner":"r1"}`,
		},
		"history": {
			"GET", "/v1/history?topic=room:1&since=s:a:0&page_size=2", "",
			&routerv1.HistoryRequest{Topic: "room:1", Since: "s:a:0", PageSize: 2},
			`{"messages":[
				{"topic":"room:1","event":"e","payload":{"b":1,"a":2},"cursor":"s:a:1","published":"1970-01-01T00:00:01.5Z"},
				{"topic":"room:1","event":"e","binary":"AQ==","cursor":"s:a:2"}
			],"recovered":true,"cursor":"s:a:2","more":false}`,
		},
		"empty history": {
			"GET", "/v1/history?topic=room:2", "",
			&routerv1.HistoryRequest{Topic: "room:2"},
			`{"messages":[],"recovered":true,"cursor":"s:a:2","more":false}`,
		},
		"publish without a body": {"POST", "/v1/publish", "", &routerv1.PublishRequest{}, `{"owner":"r1"}`},
		"batch": {
			"POST", "/v1/publish/batch", `{"messages": [{"topic":"a","event":"e","payload":{"n":1}}, {"topic":"b","event":"e","payload":{}}]}`,
			&routerv1.PublishBatchRequest{Messages: []*routerv1.PublishRequest{withJSON("a", `{"n":1}`), withJSON("b", `{}`)}},
			`{"results":[{"owner":"r1","cursor":"s:a:1"},{"owner":"r1","cursor":"s:a:1"}]}`,
		},
		"disconnect": {
			"POST", "/v1/disconnect", `{"user":"u"}`,
			&routerv1.DisconnectRequest{Target: &routerv1.DisconnectRequest_User{User: "u"}},
			`{"connections":2,"edges":1}`,
		},
		"close channels": {
			"POST", "/v1/channels/close", `{"topic":"room:1","all_users":true}`,
			&routerv1.CloseChannelsRequest{Topic: "room:1", Target: &routerv1.CloseChannelsRequest_AllUsers{AllUsers: true}},
			`{"channels":2,"edges":1}`,
		},
	} {
		b := &backend{}
		s := serve(t, b)
		code, response := s.call(t, c.method, c.path, c.body)
		request, _ := b.last()
		if code != http.StatusOK || !sameJSON(t, response, c.response) {
			t.Errorf("%s: got %d %s", name, code, response)
		}
		if got, ok := request.(proto.Message); !ok || !proto.Equal(got, c.request) {
			t.Errorf("%s: got request %v, want %v", name, request, c.request)
		}
	}
}

func sameJSON(t *testing.T, got, want string) bool {
	t.Helper()
	var a, b any
	if err := json.Unmarshal([]byte(want), &b); err != nil {
		t.Fatal(err)
	}
	return json.Unmarshal([]byte(got), &a) == nil && reflect.DeepEqual(a, b)
}

// Invalid requests are rejected before the backend receives a call.
func TestInvalidRequests(t *testing.T) {
	b := &backend{}
	s := serve(t, b)
	large := `{"topic":"a","event":"e","payload":{"x":"` + strings.Repeat("x", httpapi.MaxBody) + `"}}`
	for name, c := range map[string]struct {
		method, path, body string
		status             int
		code               codes.Code
		message            string
		headers            []string
	}{
		"invalid JSON":                {"POST", "/v1/publish", `{"topic":`, 400, codes.InvalidArgument, "body: ", nil},
		"an array":                    {"POST", "/v1/publish", `[]`, 400, codes.InvalidArgument, "body: ", nil},
		"two values":                  {"POST", "/v1/publish", `{} {}`, 400, codes.InvalidArgument, "body: ", nil},
		"unknown field":               {"POST", "/v1/publish", `{"topics":"a"}`, 400, codes.InvalidArgument, `unknown field "topics"`, nil},
		"payload is a number":         {"POST", "/v1/publish", `{"payload":1}`, 400, codes.InvalidArgument, "payload: must be a JSON object", nil},
		"two payloads":                {"POST", "/v1/publish", `{"payload":{},"json":"{}"}`, 400, codes.InvalidArgument, `unknown field "json"`, nil},
		"payload and bytes":           {"POST", "/v1/publish", `{"payload":{},"binary":""}`, 400, codes.InvalidArgument, "either payload or binary", nil},
		"invalid UTF-8":               {"POST", "/v1/publish", "{\"topic\":\"\xff\"}", 400, codes.InvalidArgument, "UTF-8", nil},
		"batch of strings":            {"POST", "/v1/publish/batch", `{"messages":["a"]}`, 400, codes.InvalidArgument, "body: ", nil},
		"user is a fraction":          {"POST", "/v1/disconnect", `{"user":1.5}`, 400, codes.InvalidArgument, "body: ", nil},
		"too large":                   {"POST", "/v1/publish", large, 413, codes.ResourceExhausted, "8388608 bytes", nil},
		"unknown path":                {"GET", "/v1/nothing", "", 404, codes.NotFound, "/openapi.json", nil},
		"wrong method":                {"GET", "/v1/publish", "", 405, codes.Unimplemented, "does not allow the method GET", nil},
		"method override":             {"GET", "/v1/publish", "", 405, codes.Unimplemented, "does not allow the method GET", []string{"X-HTTP-Method-Override", "POST"}},
		"CORS preflight":              {"OPTIONS", "/v1/publish", "", 403, codes.PermissionDenied, "browser", []string{"Origin", "https://example.com"}},
		"web page":                    {"POST", "/v1/publish", `{}`, 403, codes.PermissionDenied, "browser", []string{"Origin", "null"}},
		"web page of the same origin": {"POST", "/v1/disconnect", "{}", 403, codes.PermissionDenied, "browser", []string{"Sec-Fetch-Site", "same-origin"}},
		"DNS rebinding":               {"POST", "/v1/disconnect", "{}", 403, codes.PermissionDenied, "--allowed-hosts", []string{"Host", "evil.example"}},
		"invalid timeout":             {"POST", "/v1/disconnect", "{}", 400, codes.InvalidArgument, "Grpc-Timeout", []string{"Grpc-Timeout", "soon"}},
	} {
		code, response := s.call(t, c.method, c.path, c.body, c.headers...)
		var parsed struct {
			Error struct {
				Code            int
				Status, Message string
			}
		}
		if err := json.Unmarshal([]byte(response), &parsed); err != nil {
			t.Errorf("%s: %v in %s", name, err, response)
		}
		got := parsed.Error
		if code != c.status || got.Code != c.status || got.Status != rpccode.Code(c.code).String() || !strings.Contains(got.Message, c.message) || strings.Contains(got.Message, "proto:") {
			t.Errorf("%s: got %d %s", name, code, response)
		}
	}
	if request, _ := b.last(); request != nil {
		t.Errorf("the backend received %v", request)
	}
}

func TestErrorsOfTheBackend(t *testing.T) {
	detailed, err := status.New(codes.InvalidArgument, "no").WithDetails(&errdetails.BadRequest{FieldViolations: []*errdetails.BadRequest_FieldViolation{{Field: "f"}}})
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		err      error
		status   int
		response string
	}{
		{detailed.Err(), 400, `{"error":{"code":400,"status":"INVALID_ARGUMENT","message":"no","details":[{"@type":"type.googleapis.com/google.rpc.BadRequest","fieldViolations":[{"field":"f"}]}]}}`},
		{status.Error(codes.Unauthenticated, "who?"), 401, `{"error":{"code":401,"status":"UNAUTHENTICATED","message":"who?"}}`},
		{status.Error(codes.PermissionDenied, "not you"), 403, `{"error":{"code":403,"status":"PERMISSION_DENIED","message":"not you"}}`},
		{status.Error(codes.Unavailable, "later"), 503, `{"error":{"code":503,"status":"UNAVAILABLE","message":"later"}}`},
		{status.Error(codes.ResourceExhausted, "full"), 429, `{"error":{"code":429,"status":"RESOURCE_EXHAUSTED","message":"full"}}`},
	} {
		s := serve(t, &backend{fails: c.err})
		code, response := s.call(t, "POST", "/v1/publish", `{}`)
		if code != c.status || !sameJSON(t, response, c.response) {
			t.Errorf("%v: got %d %s", c.err, code, response)
		}
		resp := s.request(t.Context(), t, "POST /v1/disconnect", "{}")
		if challenge := resp.Header.Get("WWW-Authenticate"); (challenge == "Bearer") != (c.status == 401) {
			t.Errorf("%v: challenge %q", c.err, challenge)
		}
		// A subscription that fails before its first message has the HTTP status of the error.
		code, response = s.call(t, "POST", "/v1/subscribe", `{}`)
		if code != c.status || !sameJSON(t, response, c.response) {
			t.Errorf("%v: subscribing: %d %s", c.err, code, response)
		}
	}
}

// Only the API key and the trace context reach the service.
func TestForwardedHeaders(t *testing.T) {
	const trace = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01"
	for path, method := range map[string]string{"/v1/publish": "POST", "/v1/disconnect": "POST", "/v1/history": "GET", "/v1/subscribe": "POST"} {
		b := &backend{}
		serve(t, b).call(t, method, path, `{}`, "Authorization", "Bearer key", "Traceparent", trace,
			"Grpc-Metadata-Skein-Asked-By-Router", "r2", "Cookie", "c=1", "Accept", "*/*")
		if _, header := b.last(); len(header) != 1 || !slices.Equal(header.Get("authorization"), []string{"Bearer key"}) || trace[3:35] != b.trace.String() {
			t.Errorf("%s has the metadata %v and the trace %s", path, header, b.trace)
		}
	}
}

func TestAuditLogHasTheAddressOfTheCaller(t *testing.T) {
	b := &backend{}
	serve(t, b).call(t, "POST", "/v1/disconnect", `{}`, "Grpc-Metadata-Skein-Http-Address", "192.0.2.1:1", "X-Forwarded-For", "192.0.2.1")
	b.mu.Lock()
	defer b.mu.Unlock()
	if !strings.HasPrefix(b.caller, "127.0.0.1:") {
		t.Errorf("the caller is %q", b.caller)
	}
}

// schema is a part of an OpenAPI document.
type schema struct {
	Ref        string `json:"$ref"`
	Properties map[string]schema
	Items      *schema
}

// operation describes one method. Its request is a body or query parameters.
type operation struct {
	OperationID string
	RequestBody struct {
		Content map[string]struct{ Schema schema }
	}
	Parameters []struct{ Name string }
}

// The document is written by hand, so it could differ from the protos.
func TestOpenAPIDescribesEveryMethod(t *testing.T) {
	s := serve(t, &backend{})
	code, text := s.call(t, "GET", "/openapi.json", "", "Sec-Fetch-Site", "none")
	var document struct {
		Paths      map[string]map[string]operation
		Components struct{ Schemas map[string]schema }
	}
	if err := json.Unmarshal([]byte(text), &document); code != http.StatusOK || err != nil {
		t.Fatal(code, err)
	}
	router := routerv1.File_skein_router_v1_router_proto
	presence := presencev1.File_skein_presence_v1_presence_proto
	methods := map[string]protoreflect.MethodDescriptor{} // by operation
	for prefix, service := range map[string]protoreflect.ServiceDescriptor{"": router.Services().Get(0), "Presence": presence.Services().Get(0)} {
		for i := range service.Methods().Len() {
			m := service.Methods().Get(i)
			methods[prefix+string(m.Name())] = m
		}
	}
	delete(document.Paths, "/v1/publish/ordered") // its bodies are no protos; see TestOpenAPIDescribesTheOrderedResponse
	if len(document.Paths) != len(methods) {
		t.Errorf("%d paths for %d methods", len(document.Paths), len(methods))
	}
	for path, operations := range document.Paths {
		for verb, o := range operations {
			if code, response := s.call(t, strings.ToUpper(verb), path, `{}`); code == http.StatusNotFound || code == http.StatusMethodNotAllowed {
				t.Errorf("%s %s is described, but not served: %s", verb, path, response)
			}
			method := methods[o.OperationID]
			if method == nil {
				t.Errorf("%s: there is no method %q", path, o.OperationID)
				continue
			}
			if verb == "get" {
				parameters := schema{Properties: map[string]schema{}}
				for _, p := range o.Parameters {
					parameters.Properties[p.Name] = schema{}
				}
				document.Components.Schemas[string(method.Input().Name())] = parameters
			} else if want := "#/components/schemas/" + string(method.Input().Name()); o.RequestBody.Content["application/json"].Schema.Ref != want {
				t.Errorf("%s: the body is not %s", path, want)
			}
		}
	}
	checkSchemas(t, router.Messages(), document.Components.Schemas)
	checkSchemas(t, presence.Messages(), document.Components.Schemas)
}

// checkSchemas compares the fields of messages with their schemas.
func checkSchemas(t *testing.T, messages protoreflect.MessageDescriptors, schemas map[string]schema) {
	t.Helper()
	for i := range messages.Len() {
		m := messages.Get(i)
		described, ok := schemas[string(m.Name())]
		switch m.Name() {
		case "Subscribed", "Moving", "Heartbeat", "SubscribeResponse", "WatchResponse": // part of the "result" of a line
			continue
		case "PublishError": // has the form of all HTTP errors, the schema Error
			continue
		}
		want := map[string]bool{}
		for i := range m.Fields().Len() {
			want[string(m.Fields().Get(i).Name())] = true
		}
		if want["payload"] {
			want["binary"] = true
		}
		if m.Name() == "PublishBatchResponse" { // with the statuses 422 and 503
			want["error"] = true
		}
		for name := range described.Properties {
			if !want[name] {
				t.Errorf("%s has no field %s", m.Name(), name)
			}
			delete(want, name)
		}
		if !ok || len(want) > 0 {
			t.Errorf("%s is not described, or fields are missing: %v", m.Name(), want)
		}
	}
}

// known is the only valid Authorization header.
type known string

func (known) Open() bool                        { return false }
func (k known) Knows(authorization string) bool { return authorization == string(k) }

// The gRPC server rejects calls without a valid key. Until then, the API must not keep
// large bodies in memory.
func TestLargeBodiesNeedAKey(t *testing.T) {
	b := &backend{}
	s := serveWith(t, b, known("Bearer k"))
	text := `{"message":{"topic":"a","event":"e","payload":"` + strings.Repeat("x", 1<<20) + `"}}`
	// This server accepts the call, as if a reload had just added the key.
	if code, response := s.call(t, "POST", "/v1/publish/batch", text, "Authorization", "Bearer other"); code != 503 {
		t.Fatalf("got %d %s", code, response)
	}
	if request, _ := b.last(); !proto.Equal(request.(proto.Message), &routerv1.PublishBatchRequest{}) {
		t.Error("the body of an unknown caller was read")
	}
	if code, _ := s.call(t, "POST", "/v1/publish/batch", text, "Authorization", "Bearer k"); code != http.StatusBadRequest {
		t.Errorf("the body of a known caller was not read: %d", code)
	}
}
