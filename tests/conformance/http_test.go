package conformance

import (
	"bytes"
	"compress/flate"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/skein-mesh/skein/tests/wsclient"
)

// responseHeaders lists response headers that must be absent if a case does not contain them.
var responseHeaders = []string{"Sec-Websocket-Protocol", "Sec-Websocket-Extensions"}

// fill replaces the placeholders of a request.
func (p *player) fill(text string) string {
	return strings.NewReplacer("<token>", p.token, "<host>", p.fleet.edge).Replace(text)
}

// known replaces the placeholders of a response.
func (p *player) known(text string) string {
	return expand(strings.ReplaceAll(text, "<host>", p.fleet.edge))
}

// header parses lines "name: value". A name without a value gets an empty list.
func (p *player) header(s *step) http.Header {
	p.t.Helper()
	header := http.Header{}
	for _, line := range s.header {
		name, value, found := strings.Cut(line, ":")
		if !found {
			p.t.Fatalf("line %d: %q is not a header line", s.line, line)
		}
		name = http.CanonicalHeaderKey(name)
		header[name] = nil
		if value = strings.TrimSpace(p.fill(value)); value != "" {
			header[name] = []string{value}
		}
	}
	return header
}

// upgrade requests a WebSocket. Later steps use it if the request succeeds.
func (p *player) upgrade(s *step) {
	p.t.Helper()
	conn, response, err := p.fleet.upgrade(p.t.Context(), p.fill(s.text), p.header(s))
	p.must(s, err)
	p.response = &response
	if conn == nil {
		return
	}
	version := "2.0.0"
	if !strings.Contains(s.text, "vsn=2") {
		version = "1.0.0"
	}
	p.adopt(s.who, conn, version)
}

// request sends an HTTP request. POLL repeats a GET of a long-poll session until it has
// received as many messages as the next step contains.
func (p *player) request(s *step) {
	p.t.Helper()
	method, want := s.verb, 0
	if s.verb == "POLL" {
		method, want = http.MethodGet, p.wanted(s)
	}
	messages, deadline := []string{}, time.Now().Add(replyTimeout)
	for {
		p.exchange(s, method)
		if want == 0 {
			return
		}
		var body struct {
			Status   int      `json:"status"`
			Token    string   `json:"token"`
			Messages []string `json:"messages"`
		}
		p.must(s, json.Unmarshal(p.response.Body, &body))
		if body.Token != "" {
			p.token = body.Token
		}
		messages = append(messages, body.Messages...)
		waiting := body.Status == http.StatusOK || body.Status == http.StatusNoContent
		if len(messages) >= want || !waiting || time.Now().After(deadline) {
			p.response.Body = []byte(encode(map[string]any{"status": body.Status, "token": body.Token, "messages": messages}))
			return
		}
	}
}

// wanted returns the number of messages in the step after s.
func (p *player) wanted(s *step) int {
	p.t.Helper()
	i := slices.IndexFunc(p.c.steps, func(other step) bool { return other.line == s.line }) + 1
	var body struct {
		Messages []any `json:"messages"`
	}
	if i < len(p.c.steps) {
		_, text, _ := strings.Cut(strings.TrimPrefix(p.c.steps[i].text, "HTTP "), " ")
		_ = json.Unmarshal([]byte(text), &body) // the next step reports invalid JSON
	}
	if len(body.Messages) == 0 {
		p.t.Fatalf("line %d: after POLL, a response with messages must follow", s.line)
	}
	return len(body.Messages)
}

func (p *player) exchange(s *step, method string) {
	p.t.Helper()
	lines := strings.NewReader(strings.Join(s.body, "\n"))
	request, err := http.NewRequestWithContext(p.t.Context(), method, "http://"+p.fleet.edge+p.fill(s.text), lines)
	p.must(s, err)
	maps.Copy(request.Header, p.header(s))
	client := http.Client{Timeout: 2 * replyTimeout, Transport: &http.Transport{DialContext: p.fleet.connect}}
	defer client.CloseIdleConnections()
	response, err := client.Do(request)
	p.must(s, err)
	body, err := io.ReadAll(response.Body)
	_ = response.Body.Close()
	p.must(s, err)
	p.response = &wsclient.Response{Status: response.StatusCode, Header: response.Header, Body: body}
}

// expectResponse compares the last response with the step: the status, "empty" or the
// JSON body, and the headers.
func (p *player) expectResponse(s *step, text string) {
	p.t.Helper()
	if p.response == nil {
		p.t.Fatalf("line %d: there is no request before this response", s.line)
	}
	status, body, _ := strings.Cut(text, " ")
	if got := strconv.Itoa(p.response.Status); got != status {
		p.t.Fatalf("line %d: HTTP %s %q, want %s", s.line, got, p.response.Body, text)
	}
	header := p.header(s)
	for _, name := range responseHeaders {
		if _, named := header[name]; !named {
			header[name] = nil
		}
	}
	for name, values := range header {
		if got := p.response.Header.Get(name); got != strings.Join(values, ", ") {
			p.t.Errorf("line %d: header %s is %q, want %q", s.line, name, got, values)
		}
	}
	switch body {
	case "":
	case "empty":
		if len(p.response.Body) > 0 {
			p.t.Errorf("line %d: body %q, want none", s.line, p.response.Body)
		}
	default:
		p.expectBody(s, body)
	}
}

func (p *player) expectBody(s *step, text string) {
	p.t.Helper()
	want, err := decode([]byte(p.known(text)))
	p.must(s, err)
	got, err := parseMessages(p.response.Body)
	if err != nil || !matches(want, got) {
		p.t.Fatalf("line %d: %v\ngot  %s\nwant %s", s.line, err, p.response.Body, text)
	}
	if object, ok := got.(map[string]any); ok {
		if token, ok := object["token"].(string); ok {
			p.token = token
		}
	}
}

// parseMessages decodes the body of a long-poll response. Its messages are strings that
// contain JSON.
func parseMessages(body []byte) (any, error) {
	value, err := decode(body)
	if err != nil {
		return nil, err
	}
	object, ok := value.(map[string]any)
	if !ok {
		return value, nil
	}
	messages, _ := object["messages"].([]any)
	for i, m := range messages {
		text, ok := m.(string)
		if !ok {
			return nil, fmt.Errorf("message %d is not a string", i)
		}
		if messages[i], err = decode([]byte(text)); err != nil {
			return nil, fmt.Errorf("message %d: %w", i, err)
		}
	}
	return object, nil
}

// inflate decompresses a message that was compressed without context takeover.
func inflate(t *testing.T, data []byte) []byte {
	t.Helper()
	data = append(slices.Clone(data), 0, 0, 0xff, 0xff) // RFC 7692 removes these bytes
	plain, err := io.ReadAll(flate.NewReader(bytes.NewReader(data)))
	if err != nil && !errors.Is(err, io.ErrUnexpectedEOF) { // there is no final block
		t.Fatalf("inflate: %v", err)
	}
	return plain
}
