package webhook

import (
	"encoding/json"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"slices"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/skein-mesh/skein/internal/callstream"
	handlerv1 "github.com/skein-mesh/skein/proto/gen/skein/handler/v1"
	"github.com/skein-mesh/skein/services/router/internal/jsonform"
)

func TestOpenAPIHasEveryPathAndField(t *testing.T) {
	var document struct {
		Paths      map[string]struct{ Post struct{ OperationID string } }
		Components struct {
			Schemas map[string]struct {
				Properties map[string]any
				Required   []string
			}
		}
	}
	text, _ := os.ReadFile("../../../../../docs/handlers.openapi.json")
	if err := json.Unmarshal(text, &document); err != nil {
		t.Fatal(err)
	}
	for _, at := range callstream.Kinds {
		if !strings.HasSuffix(at.Method, "/"+document.Paths[at.Path].Post.OperationID) {
			t.Errorf("%s is not described", at.Path)
		}
	}
	for _, file := range []protoreflect.FileDescriptor{handlerv1.File_skein_handler_v1_handler_proto, handlerv1.File_skein_handler_v1_events_proto} {
		for i := range file.Messages().Len() {
			m := file.Messages().Get(i)
			var want []string
			for i := range m.Fields().Len() {
				if f := m.Fields().Get(i); f.ContainingOneof() != nil && slices.Contains(document.Components.Schemas[string(m.Name())].Required, string(f.Name())) {
					t.Errorf("%s is required, but it can be absent", f.FullName())
				}
				if want = append(want, string(m.Fields().Get(i).Name())); isPayload(m.Fields().Get(i).Message()) {
					want = append(want, jsonform.Binary)
				}
			}
			slices.Sort(want)
			if got := slices.Sorted(maps.Keys(document.Components.Schemas[string(m.Name())].Properties)); !slices.Equal(got, want) {
				t.Errorf("%s: got %v, want %v", m.Name(), got, want)
			}
		}
	}
}

// A response that was read can be sent to an edge, and is JSON when it is written again.
func FuzzReadMessage(f *testing.F) {
	f.Add([]byte(`{"reply":{"response":[1]},"pushes":[{"name":"\ud800","binary":"YQ=="}],"track":{"key":1,"meta":[]},"stop":true}`))
	f.Add([]byte(`{"rejection":{"http_status":401},"expires_at":"2030-01-01T00:00:00Z","pushes":[null]}`))
	f.Fuzz(func(t *testing.T, body []byte) {
		if !utf8.ValidString(summary(body)) {
			t.Error("the summary is not UTF-8")
		}
		for _, m := range []proto.Message{&handlerv1.JoinResponse{}, &handlerv1.PushResponse{}} {
			if !utf8.Valid(body) || decode(body, m.ProtoReflect()) != nil {
				continue
			}
			if _, err := proto.Marshal(m); err != nil || !json.Valid(encode(m.ProtoReflect())) {
				t.Errorf("%v: %v", m, err)
			}
		}
	})
}

func TestURLsOfCalls(t *testing.T) {
	for base, want := range map[string]string{
		"http://app":                "app /join",
		"http://app:/":              "app /join",
		"http://[::1]:8000?a=b":     "[::1]:8000 /join?a=b",
		"https://u:p@app/a%2Fb/c/":  "app /a%2Fb/c/join",
		"http://app/skein/../hooks": "app /hooks/join",
	} {
		parsed, err := url.Parse(base)
		if err != nil {
			t.Fatal(err)
		}
		urls := New(parsed, Config{}).urls
		if got := urls["/join"].Host + " " + urls["/join"].RequestURI(); got != want || urls["/join/"].Path != urls["/join"].Path+"/" {
			t.Errorf("%s: got %s and %s, want %s", base, got, urls["/join/"], want)
		}
	}
}

// Node counts resets of streams, and then ends the connection with the calls that it has.
func TestResponseOverHTTP2IsReadToItsEnd(t *testing.T) {
	reset := make(chan error, 1)
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Length", "2")
		w.Write([]byte("{}"))
		http.NewResponseController(w).Flush()
		select {
		case <-r.Context().Done():
		case <-time.After(200 * time.Millisecond):
		}
		reset <- r.Context().Err()
	}))
	server.EnableHTTP2 = true
	server.StartTLS()
	defer server.Close()
	base, _ := url.Parse(server.URL)
	conn := New(base, Config{
		TLS: server.Client().Transport.(*http.Transport).TLSClientConfig.Clone, Settings: func() *Settings { return &Settings{} }, MaxResponse: 100,
	})
	defer conn.Close()
	for range 2 { // on a new connection, and on a reused one
		if err := conn.Do(t.Context(), pushCall(&handlerv1.PushRequest{})); err != nil {
			t.Fatal(err)
		}
		if err := <-reset; err != nil {
			t.Errorf("the stream was reset: %v", err)
		}
	}
}

func pushCall(req *handlerv1.PushRequest) *Call {
	return &Call{Kind: callstream.Push, Request: req, Response: &handlerv1.PushResponse{}}
}

func isPayload(m protoreflect.MessageDescriptor) bool { return m != nil && m.Name() == "Payload" }
