//go:build e2e

package compat

import (
	"fmt"
	"io"
	"net/http"
	"regexp"
	"strings"
	"testing"

	"github.com/skein-mesh/skein/internal/apikey"
	"github.com/skein-mesh/skein/tests/process"
)

// httpRequests are "METHOD PATH|HEADER: VALUE|BODY". The key "all" applies unless the header is another one.
func httpRequests() []string {
	const message = `{"topic":"room:1","event":"e","payload":{"b":1,"a":12345678901234567890}}`
	requests := []string{
		"GET /v1/publish||", "PUT /v1/publish||{}", "POST /v1/publish/||" + message, "POST /v1/publis%68||" + message, "POST /v1/publish?a=1||" + message,
		"POST /v1/nothing||{}", "GET /v1/history?topic=room:2||", "GET /v1/history?topic=plain||", "GET /v1/history||",
		`POST /v1/disconnect||{"user":7}`, "POST /v1/disconnect||{}", `POST /v1/channels/close||{"topic":"a","all_users":true}`,
		`POST /v1/presence/list||{"topic":"a"}`, `POST /v1/presence/count||{"topics":["a"]}`, `POST /v1/presence/online||{"keys":["a"]}`,
		"GET /v1/history?topic=%ff||", "GET /v1/history?topic=room:2&other=%ff||",
		"POST /v1/subscribe||{}", "POST /v1/presence/watch||{}", `POST /v1/publish/batch||{"messages":[]}`, `POST /v1/publish/batch||{"messages":{}}`,
		`POST /v1/publish/batch||{"messages":[1]}`, `POST /v1/publish/batch||{"message":[]}`, `POST /v1/publish||{"topic":"a","topic":"b"}`,
	}
	for path, form := range map[string]string{"/v1/publish": "%s", "/v1/publish/batch": `{"messages":[%s]}`} {
		for _, header := range []string{
			"Authorization: ", "Authorization: Bearer wrong", "Authorization: Basic all", "Authorization: bearer all", "Authorization: Bearer reader",
			"Authorization: Bearer news", "Authorization: Bearer é", "Accept: text/event-stream", "Content-Type: text/plain", "Origin: https://a.example",
			"Grpc-Timeout: 1M", "Grpc-Timeout: soon", "Traceparent: wrong",
		} {
			requests = append(requests, "POST "+path+"|"+header+"|"+fmt.Sprintf(form, message))
		}
		for _, body := range []string{
			message, "", "{}", `{"topic":"plain","event":"e"}`, `{"topic":"nowhere","event":"e"}`, `{"topic":"room:*","event":"phx_close"}`,
			`{"topic":"room:1","event":"e","idempotencyKey":"k","skip_history":true}`, `{"topic":"room:1","event":"e","idempotency_key":7}`,
			`{"topic":"plain","event":"e","idempotency_key":"k"}`, `{"topic":"plain","event":"e","binary":"AQI="}`, `{"topic":"plain","event":"e","binary":"?"}`,
			`{"topic":"plain","event":"e","payload":[]}`, `{"topic":"plain","event":"e","payload":{},"binary":""}`, `{"topic":"plain","event":"e","payload":null}`,
			`{"topic":1}`, `{"topik":"a"}`, `{"topic":"a",}`, `{"topic":"plain","event":"e","payload":{"a":NaN}}`,
			`{"topic":"plain","event":"e","exclude_connection_id":"x"}`, `{"topic":"` + strings.Repeat("x", 2000) + `","event":"e"}`,
		} {
			requests = append(requests, "POST "+path+"||"+fmt.Sprintf(form, body))
		}
	}
	return requests
}

// varying matches the epochs of cursors, and the spaces that protojson adds at random.
var varying = regexp.MustCompile(`s:\w+:|\x{a0}| `)

// httpAPI starts skein dev, and returns a function that describes its response to a request.
func httpAPI(t *testing.T, programs string) func(request string) string {
	t.Helper()
	config := fmt.Sprintf(`
namespaces: [{topics: "room:*", join: open, push: deny, history: {size: 10}}, {topics: plain, join: open, push: deny}]
api_keys:
  - {name: all, sha256: %s, scopes: [admin]}
  - {name: reader, sha256: %s, scopes: [subscribe]}
  - {name: news, sha256: %s, scopes: [publish], topics: [news]}
`, apikey.SHA256("all"), apikey.SHA256("reader"), apikey.SHA256("news"))
	_, api := startDev(t, programs, config)
	call := func(request string) string {
		parts := strings.SplitN(request, "|", 3)
		method, path, _ := strings.Cut(parts[0], " ")
		r, err := http.NewRequestWithContext(t.Context(), method, "http://"+api+path, strings.NewReader(parts[2]))
		if err != nil {
			t.Fatal(err)
		}
		r.Header.Set("Authorization", "Bearer all")
		if name, value, ok := strings.Cut(parts[1], ": "); ok {
			r.Header.Set(name, value)
		}
		resp, err := http.DefaultTransport.RoundTrip(r)
		if err != nil {
			t.Fatal(err)
		}
		defer resp.Body.Close()
		body, err := io.ReadAll(resp.Body)
		if err != nil {
			t.Fatal(err)
		}
		resp.Header.Del("Date")
		resp.Header.Del("Content-Length")
		return fmt.Sprint(resp.StatusCode, resp.Header, varying.ReplaceAllString(string(body), ""))
	}
	process.Eventually(t, process.Patience, "the edge has reported its users", func() bool {
		return !strings.HasPrefix(call(`POST /v1/presence/list||{"topic":"a"}`), "503")
	})
	return call
}

func TestResponsesOverHTTPStay(t *testing.T) {
	released := lastRelease(t)
	before, now := httpAPI(t, released), httpAPI(t, current(t))
	for _, request := range httpRequests() {
		got, want := now(request), before(request)
		if got != want && !changedResponse(request, want, got) {
			t.Errorf("%.200s\nin the release: %s\nnow: %s", request, want, got)
		}
	}
}
