package handlers

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	standardwebhooks "github.com/standard-webhooks/standard-webhooks/libraries/go"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/proto"

	"github.com/skein-mesh/skein/internal/callstream"
	"github.com/skein-mesh/skein/internal/namespace"
	"github.com/skein-mesh/skein/internal/telemetry"
	handlerv1 "github.com/skein-mesh/skein/proto/gen/skein/handler/v1"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
	payloadv1 "github.com/skein-mesh/skein/proto/gen/skein/payload/v1"
)

var secrets = []string{"whsec_" + strings.Repeat("new+", 10) + "AAA=", strings.Repeat("old/", 8)}

const webCalls = 16

// withWeb returns a proxy whose handlers are at /skein of a web server, and at /other for other:*.
func withWeb(t *testing.T, serve http.HandlerFunc) (*world, *httptest.Server) {
	t.Helper()
	server := httptest.NewServer(serve)
	t.Cleanup(server.Close)
	target := strings.Replace(server.URL, "//", "//skein:hunter2@", 1) + "/skein/?code=hunter2"
	cfg := Config{Calls: webCalls, Secrets: secrets, Settings: namespace.Settings{
		ConnectHandler: target, ConnectTimeout: time.Minute, Namespaces: []namespace.Namespace{
			{Topics: "room:*", Handler: target, Timeout: time.Minute},
			{Topics: "hasty:*", Handler: target, Timeout: 100 * time.Millisecond},
			{Topics: "other:*", Handler: server.URL + "/other", Timeout: time.Minute},
		},
	}}
	w := &world{t: t}
	var err error
	if w.Proxy, err = newWithConfig(cfg, Deps{Meter: telemetry.Nop().Meter, Log: slog.New(slog.NewTextHandler(&w.log, nil))}); err != nil {
		t.Fatal(err)
	}
	return w, server
}

func respond(code int, body string) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Location", "/login?next=x")
		w.WriteHeader(code)
		io.WriteString(w, body)
	}
}

func equalText(t *testing.T, got proto.Message, text string) {
	t.Helper()
	want := got.ProtoReflect().Type().New().Interface()
	if err := prototext.Unmarshal([]byte(text), want); err != nil || !proto.Equal(got, want) {
		t.Errorf("got %v, want %v (%v)", got, want, err)
	}
}

func TestHTTPRequestsAreSignedAndTraced(t *testing.T) {
	ctx, span := sdktrace.NewTracerProvider().Tracer("test").Start(t.Context(), "join")
	defer span.End()
	paths := make(chan string, 1)
	w, _ := withWeb(t, func(response http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		for _, secret := range secrets {
			verifier, _ := standardwebhooks.NewWebhook(secret)
			if err := verifier.Verify(body, r.Header); err != nil || verifier.Verify(append(body, ' '), r.Header) == nil {
				t.Errorf("signature: %v", err)
			}
		}
		_, password, _ := r.BasicAuth()
		if !json.Valid(body) || r.ContentLength <= 0 || password != "hunter2" || !strings.Contains(r.Header.Get("Traceparent"), span.SpanContext().TraceID().String()) {
			t.Errorf("got %v %s", r.Header, body)
		}
		paths <- r.Method + " " + r.RequestURI
		response.WriteHeader(http.StatusNoContent)
	})
	for _, method := range methods {
		w.expect(w.call(ctx, method, "room:1"), codes.OK)
		if got, want := <-paths, "POST /skein/"+strings.ReplaceAll(method, "_", "-")+"?code=hunter2"; got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

func TestHTTPRequestsHavePlainJSON(t *testing.T) {
	bodies := make(chan []byte, 1)
	w, _ := withWeb(t, func(response http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		bodies <- body
		response.WriteHeader(http.StatusNoContent)
	})
	for member, payload := range map[string]*payloadv1.Payload{
		`"payload":{"z":9007199254740993,"a":"<"}`: {Kind: &payloadv1.Payload_Json{Json: `{"z":9007199254740993,"a":"<"}`}},
		`"binary":"AP8="`:                          {Kind: &payloadv1.Payload_Binary{Binary: []byte{0, 255}}},
		`"payload":{}`:                             nil,
	} {
		from := &handlerv1.Caller{ConnectionId: "e1/a/1", Topic: `room:"é`, Claims: `{"sub":"a"}`}
		_, err := w.edgePush(t.Context(), &handlerv1.PushRequest{Caller: from, Payload: payload})
		w.expect(err, codes.OK)
		body := string(<-bodies)
		for _, want := range []string{member, `"topic":"room:\"é"`, `"user":"","claims":{"sub":"a"},"assigns":{}`} {
			if !strings.Contains(body, want) {
				t.Errorf("%s is not in %s", want, body)
			}
		}
	}
}

func TestResponsesOfWebFrameworks(t *testing.T) {
	rejected := func(code int, reason string) string {
		return fmt.Sprintf(`rejection{reason:%q http_status:%d} reply{json:'{"reason":%[1]q}'}`, reason, code)
	}
	large := `"` + strings.Repeat("x", 200_000) + `"`
	for name, c := range map[string]struct {
		code       int
		body, want string
	}{
		"empty object":            {200, `{}`, ``},
		"rejection":               {200, `{"rejection": {"reason": "no"}}`, rejected(0, "no")},
		"rejection with 403":      {403, `{"rejection": {"reason": "no"}}`, rejected(403, "no")},
		"large reply":             {200, `{"reply":` + large + `}`, `reply{json:'` + large + `'}`},
		"Django JsonResponse":     {200, `{"user": 7, "rejection": null, "reply": {"b": 1, "a": 2}}`, `user:"7" reply{json:'{"b": 1, "a": 2}'}`},
		"Django PermissionDenied": {403, "\n<!doctype html>\n<title>403 Forbidden</title>", rejected(403, "unauthorized")},
		"Django REST framework":   {401, `{"detail":"no"}`, rejected(401, "no")},
		"Rails head":              {204, ``, ``},
		"Rails time":              {200, `{"expires_at":"1970-01-01T01:00:09.500+01:00"}`, `expires_at{seconds:9 nanos:500000000}`},
		"Rails error":             {403, `{"error":"no"}`, rejected(403, "no")},
		"Laravel nested arrays":   {200, `{"assigns":[],"presence":{"key":7,"meta":[]}}`, `assigns:"{}" presence{key:"7" meta:"{}"}`},
		"Laravel empty rejection": {200, `{"rejection":[]}`, rejected(0, "")},
		"Laravel abort":           {403, `{"message":"no","trace":[{"file":"a.php"}]}`, rejected(403, "no")},
		"PHP byte order mark":     {200, "\ufeff\n{}", ``},
		"Express send":            {403, `staff only`, rejected(403, "staff only")},
		"Express camel case":      {201, `{"expiresAt":"1970-01-01T00:00:09.000Z"}`, `expires_at{seconds:9}`},
	} {
		t.Run(name, func(t *testing.T) {
			w, _ := withWeb(t, respond(c.code, c.body))
			got, err := w.edgeJoin(t.Context(), &handlerv1.JoinRequest{Caller: caller("room:1")})
			w.expect(err, codes.OK)
			equalText(t, got, c.want)
		})
	}
}

func TestHTTPResponsesToPushes(t *testing.T) {
	for body, want := range map[string]string{
		`{"rejection":{"reason":"no"},"broadcasts":[{"event":{"name":"a"}}]}`:     `reply{status:"error" response{json:'{"reason":"no"}'}}`,
		`{"reply":{"response":{"json":1}},"untrack":{},"track":null,"stop":true}`: `reply{response{json:'{"json":1}'}} untrack{} stop:true`,
	} {
		w, _ := withWeb(t, respond(200, body))
		got, err := w.edgePush(t.Context(), &handlerv1.PushRequest{Caller: caller("room:1")})
		w.expect(err, codes.OK)
		equalText(t, got, want)
	}
}

func TestBroadcastOfAnHTTPResponseIsPublished(t *testing.T) {
	w, _ := withWeb(t, respond(200, `{"broadcasts":[{"event":{"name":"a","binary":"YQ=="},"exclude_sender":true}]}`))
	var published *meshv1.Broadcast
	w.publish = func(_ context.Context, b *meshv1.Broadcast, _ callstream.Keys, done func(string, error)) {
		published = b
		done("owner", nil)
	}

	_, err := w.edgePush(t.Context(), &handlerv1.PushRequest{Caller: caller("room:1")})
	w.expect(err, codes.OK)
	equalText(t, published,
		`topic:"room:1" event:"a" payload:"a" encoding:ENCODING_BINARY except{edge:"e1" incarnation:10 id:1}`)
}

func TestHTTPFailuresNameTheirCause(t *testing.T) {
	endless := func(w http.ResponseWriter, r *http.Request) {
		for n := 0; r.Context().Err() == nil && n < 1000; n++ {
			w.Write(make([]byte, 64<<10))
		}
	}
	stalled := func(w http.ResponseWriter, r *http.Request) {
		io.WriteString(w, "{")
		w.(http.Flusher).Flush()
		<-r.Context().Done()
	}
	cut := func(w http.ResponseWriter, _ *http.Request) { w.Header().Set("Content-Length", "9") }
	for want, c := range map[string]struct {
		serve http.HandlerFunc
		code  codes.Code
		topic string
	}{
		"returned an HTML page (Log in & go)": {serve: respond(200, "<html><TITLE>Log in\n &amp; go</TITLE>")},
		"status 500 with an HTML page":        {serve: respond(500, "<h1>Error</h1>")},
		"status 500 with KeyError at /join":   {serve: respond(500, "KeyError at /join\nSettings: hunter2")},
		"status 419 with token mismatch":      {serve: respond(419, `{"message":"token mismatch"}`)},
		"status 404":                          {serve: respond(404, "")},
		"a redirect to /login; ":              {serve: respond(307, "")},
		`"error": unknown field; use reject`:  {serve: respond(200, `{"error":"forbidden"}`)},
		"body: must be a JSON object":         {serve: respond(200, `false`)},
		"rejection: must be a JSON object":    {serve: respond(200, `{"rejection":"no"}`)},
		"assigns: must be a JSON object":      {serve: respond(200, `{"assigns":"{}"}`)},
		"pushes[0].name: must be a string":    {serve: respond(200, `{"pushes":[{"name":{}}]}`)},
		"conflicts with another field":        {serve: respond(200, `{"reply":{},"binary":"YQ=="}`)},
		"a time with its zone":                {serve: respond(200, `{"expires_at":"2030-01-01T00:00:00"}`)},
		"at byte 10":                          {serve: respond(200, `{"reply":NaN}`)},
		"must be UTF-8":                       {serve: respond(200, "{\"reply\":\"\xe9\"}")},
		"must be at most 8388608 bytes":       {serve: endless},
		"status 429":                          {serve: respond(429, ""), code: codes.ResourceExhausted},
		"status 504":                          {serve: respond(504, ""), code: codes.DeadlineExceeded},
		"status 520":                          {serve: respond(520, ""), code: codes.Unavailable},
		"status 523":                          {serve: respond(523, ""), code: codes.Unavailable},
		"status 524":                          {serve: respond(524, ""), code: codes.DeadlineExceeded},
		"status 525":                          {serve: respond(525, "")},
		"status 530":                          {serve: respond(530, ""), code: codes.Unavailable},
		"did not end: unexpected EOF":         {serve: cut, code: codes.Unavailable},
		" in time":                            {stalled, codes.DeadlineExceeded, "hasty:1"},
	} {
		w, _ := withWeb(t, c.serve)
		err := w.call(t.Context(), "join", cmp.Or(c.topic, "room:1"))
		if status.Code(err) != cmp.Or(c.code, codes.Internal) || !strings.Contains(err.Error(), want) || len(w.Findings()) != 1 {
			t.Errorf("got %v and findings %v, want %q", err, w.Findings(), want)
		}
		if shown := fmt.Sprint(err, w.Findings(), w.log.String()); strings.Contains(shown, "hunter2") {
			t.Errorf("a secret is in %s", shown)
		}
	}
}

func TestHTTPRetriesAllButPushes(t *testing.T) {
	var calls atomic.Int32
	w, _ := withWeb(t, func(w http.ResponseWriter, _ *http.Request) {
		calls.Add(1)
		w.WriteHeader(http.StatusServiceUnavailable)
	})
	attempts := func(method string, want int32) {
		w.expect(w.call(t.Context(), method, "room:1"), codes.Unavailable)
		if got := calls.Swap(0); got != want {
			t.Errorf("%s: %d attempts, want %d", method, got, want)
		}
	}
	attempts("join", 3)
	for range 50 {
		attempts("push", 1)
	}
	attempts("join", 1) // most calls fail already
}

func TestHTTPLeaveIsOptional(t *testing.T) {
	for _, serve := range []http.HandlerFunc{respond(404, "<html>"), respond(200, `{"ok":true}`)} {
		w, _ := withWeb(t, serve)
		w.expect(w.call(t.Context(), "leave", "room:1"), codes.OK)
	}
}

func TestHangingWebBackendDelaysNoOther(t *testing.T) {
	arrived := make(chan struct{})
	w, _ := withWeb(t, func(response http.ResponseWriter, r *http.Request) {
		if io.ReadAll(r.Body); r.URL.Path == "/skein/join" {
			arrived <- struct{}{}
			<-r.Context().Done()
		}
		response.WriteHeader(http.StatusNoContent)
	})
	ctx, cancel := context.WithCancel(t.Context())
	var hanging sync.WaitGroup
	for range webCalls {
		hanging.Go(func() { w.expect(w.call(ctx, "join", "room:1"), codes.Canceled) })
		<-arrived
	}
	w.expect(w.call(ctx, "join", "room:1"), codes.ResourceExhausted)
	w.expect(w.call(ctx, "join", "other:1"), codes.OK)
	cancel()
	w.Finish()
	hanging.Wait()
}

func TestHTTPHealthCheckSendsNoRequest(t *testing.T) {
	w, server := withWeb(t, func(http.ResponseWriter, *http.Request) { t.Error("got a request") })
	conn, _ := w.backend(w.routes().settings.ConnectHandler).connection()
	w.expect(conn.Check(t.Context()), codes.OK)
	server.Close()
	w.expect(conn.Check(t.Context()), codes.Unavailable)
}

func TestSecretsAreChecked(t *testing.T) {
	for _, secret := range []string{"hunter2", "whsec_", strings.Repeat("hunter2 ", 9)} {
		if err := (Config{Settings: namespace.DefaultSettings(), Secrets: []string{secret}}).Validate(); err == nil || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%q: got %v", secret, err)
		}
	}
	for _, c := range []struct {
		target   string
		secrets  []string
		ca       bool
		warnings int
	}{
		{"https://app.test", nil, false, 1}, {"https://app.test", secrets, true, 0}, {"http://app.test", secrets, true, 1},
		{"http://localhost:8000", nil, false, 0}, {"chat:1", secrets, false, 1}, {"chat:1", nil, true, 0},
	} {
		if got := (Config{Settings: namespace.Settings{ConnectHandler: c.target}, Secrets: c.secrets}).Unprotected(c.ca); len(got) != c.warnings {
			t.Errorf("%+v: got %v", c, got)
		}
	}
}
