//go:build e2e

package recipe

import (
	"bytes"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/skein-mesh/skein/tests/process"
	"github.com/skein-mesh/skein/tests/wsclient"
)

const (
	secret = "the secret of the recorded calls"
	apiKey = "key-of-the-recorded-calls-0123456789"
)

// step is one action of the client or the application, with everything that followed it.
type step struct {
	Name    string
	Connect string // path of a new socket
	Headers map[string]string
	Status  int             // of the upgrade
	Send    json.RawMessage // a frame of the client
	Calls   []call
	Receive []json.RawMessage // a binary frame is a string in base64
	Close   int
}

// call is a request to the handler, or to the API if its path begins with /v1/.
type call struct {
	Path     string
	Headers  map[string]string
	Body     string
	Status   int
	Response json.RawMessage
}

// varying are the fields whose values differ between runs. Only their types must match.
var varying = []string{"connection_id", "peer_address", "peer_port", "sec_websocket_headers", "owner"}

var host = regexp.MustCompile(`http://127[\d.]+:\d+`)

// covers reports whether got has everything of want. Skein may add fields.
func covers(got, want any) bool {
	switch want := want.(type) {
	case map[string]any:
		got, ok := got.(map[string]any)
		for name, value := range want {
			if slices.Contains(varying, name) {
				ok = ok && reflect.TypeOf(got[name]) == reflect.TypeOf(value)
			} else {
				ok = ok && covers(got[name], value)
			}
		}
		return ok
	case []any:
		got, ok := got.([]any)
		return ok && slices.EqualFunc(got, want, covers)
	default:
		return got == want
	}
}

func compare(t *testing.T, what string, got, want []byte) {
	t.Helper()
	var g, w any
	decode := func(text []byte, v *any) bool {
		return json.Unmarshal(host.ReplaceAll(text, []byte("http://edge")), v) == nil
	}
	if !decode(got, &g) || !decode(want, &w) || !covers(g, w) {
		t.Errorf("%s:\n got %s\nwant %s", what, got, want)
	}
}

func example(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(process.Root(), "examples/phoenix", name))
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// configure returns a folder with the skein.yaml of the example, with other addresses.
func configure(t *testing.T, listen, api, handler, more string) string {
	t.Helper()
	text := strings.NewReplacer("127.0.0.1:4100", listen, "127.0.0.1:5002", api, "http://127.0.0.1:4110", handler,
		"push: deny", "push: deny, timeout: 1m").Replace(example(t, "skein.yaml"))
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "skein.yaml"), []byte(text+more), 0o600); err != nil {
		t.Fatal(err)
	}
	return dir
}

func header(fields map[string]string) http.Header {
	h := http.Header{}
	for name, value := range fields {
		h.Set(name, value)
	}
	return h
}

func post(t *testing.T, address string, c call) (status int, body []byte) {
	t.Helper()
	request, err := http.NewRequestWithContext(t.Context(), http.MethodPost, "http://"+address+c.Path, strings.NewReader(c.Body))
	if err != nil {
		t.Fatal(err)
	}
	request.Header = header(c.Headers)
	response, err := (&http.Client{Timeout: time.Minute}).Do(request)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	if body, err = io.ReadAll(response.Body); err != nil {
		t.Fatal(err)
	}
	return response.StatusCode, body
}

// application responds to each expected call as the real one did.
func application(t *testing.T, expected <-chan call) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/leave" { // its time is not fixed, so the recording has none
			w.WriteHeader(http.StatusNoContent)
			return
		}
		body, _ := io.ReadAll(r.Body) // a cut body fails the comparison
		mac := hmac.New(sha256.New, []byte(secret))
		fmt.Fprintf(mac, "%s.%s.%s", r.Header.Get("Webhook-Id"), r.Header.Get("Webhook-Timestamp"), body)
		if got := r.Header.Get("Webhook-Signature"); got != "v1,"+base64.StdEncoding.EncodeToString(mac.Sum(nil)) {
			t.Errorf("%s has the wrong signature %q", r.URL.Path, got)
		}
		select {
		case c := <-expected:
			if r.URL.Path != c.Path {
				t.Errorf("got a call of %s, want %s", r.URL.Path, c.Path)
			}
			compare(t, c.Path, body, []byte(c.Body))
			w.Header().Set("Content-Type", "application/json")
			w.WriteHeader(c.Status)
			_, _ = w.Write(c.Response)
		default:
			t.Errorf("unexpected call of %s: %s", r.URL.Path, body)
		}
	}
}

func TestRecordedCalls(t *testing.T) {
	t.Parallel()
	var steps []step
	text, err := os.ReadFile("testdata/calls.json")
	if err != nil || json.Unmarshal(text, &steps) != nil || len(steps) == 0 {
		t.Fatalf("the recording has no steps: %v", err)
	}
	expected := make(chan call, len(steps))
	app := httptest.NewServer(application(t, expected))
	t.Cleanup(app.Close)
	a := process.Addresses(t, 3)
	secrets := fmt.Sprintf("handler_secret: whsec_%s\napi_keys: [{name: shop, sha256: \"%x\", scopes: [publish, disconnect]}]\n",
		base64.StdEncoding.EncodeToString([]byte(secret)), sha256.Sum256([]byte(apiKey)))
	process.New(t, "dev", process.Built(t, "skein"), a[2], "dev", "--config", "skein.yaml", "--admin", a[2], "--connect-timeout", "1m").
		In(configure(t, a[0], a[1], app.URL, secrets)).Start(t)

	var conn *wsclient.Conn
	for _, s := range steps {
		for _, c := range s.Calls {
			if !strings.HasPrefix(c.Path, "/v1/") {
				expected <- c
				continue
			}
			status, body := post(t, a[1], c)
			if status != c.Status {
				t.Errorf("%s: got status %d, want %d", c.Path, status, c.Status)
			}
			compare(t, c.Path, body, c.Response)
		}
		if s.Connect != "" {
			conn = connect(t, a[0], s)
		} else {
			exchange(t, conn, s)
		}
		if t.Failed() || len(expected) > 0 {
			t.Fatalf("step %q failed, and lacks %d calls", s.Name, len(expected))
		}
	}
}

// connect returns nil for a rejected socket.
func connect(t *testing.T, address string, s step) *wsclient.Conn {
	t.Helper()
	conn, response, err := wsclient.Upgrade(t.Context(), address, s.Connect, header(s.Headers))
	if response.Status != s.Status {
		t.Errorf("got status %d (%v), want %d", response.Status, err, s.Status)
	}
	if conn != nil {
		t.Cleanup(func() { conn.Close() })
	}
	return conn
}

func exchange(t *testing.T, conn *wsclient.Conn, s step) {
	t.Helper()
	if err := conn.SetDeadline(time.Now().Add(time.Minute)); err != nil {
		t.Fatal(err)
	}
	if s.Send != nil {
		var frame bytes.Buffer
		if err := json.Compact(&frame, s.Send); err != nil || conn.Text(frame.String()) != nil {
			t.Fatalf("cannot send %s: %v", s.Send, err)
		}
	}
	for _, want := range s.Receive {
		op, frame, err := conn.Read()
		if err != nil {
			t.Fatalf("%s: %v", s.Name, err)
		}
		if op == wsclient.Binary {
			frame = fmt.Appendf(nil, "%q", base64.StdEncoding.EncodeToString(frame))
		}
		compare(t, "frame", frame, want)
	}
	if s.Close != 0 {
		if code, err := conn.Ending(time.Minute); code != s.Close {
			t.Errorf("got close code %d (%v), want %d", code, err, s.Close)
		}
	}
}
