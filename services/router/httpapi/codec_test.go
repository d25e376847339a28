package httpapi

import (
	"encoding/json"
	"slices"
	"testing"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	routerv1 "github.com/skein-mesh/skein/proto/gen/skein/router/v1"
)

// Payloads and numbers as ids are the only differences in small requests.
func FuzzRequestsAgreeWithProtojson(f *testing.F) {
	for _, text := range []string{
		usualPublish, `{"topic":"a","topic":"b"}`, `{"exclude_user":"a","excludeUser":"b"}`, `{"topic":"\ud800"}`, `{"topic":"a"} x`, `{"payload":{,}}`,
		`{"topic":"a",}`, `{"payload":null}`, `{"topic":""}`, `["topic"]`, "{\"topic\":\"\xff\"}", `{"skip_history":false}`,
	} {
		f.Add([]byte(text))
		f.Add([]byte(`{"messages":[` + text + `]}`))
	}
	f.Fuzz(func(t *testing.T, text []byte) {
		for _, got := range []proto.Message{new(routerv1.PublishRequest), new(routerv1.PublishBatchRequest)} {
			want := proto.Clone(got)
			err := decode(text, got)
			if err == nil && !json.Valid(text) {
				t.Errorf("invalid JSON became %v", got)
			}
			if len(text) > 1000 || protojson.Unmarshal(text, want) != nil {
				continue
			}
			for _, m := range slices.Concat(messagesOf(got), messagesOf(want)) {
				m.Payload = nil
			}
			if err != nil || !proto.Equal(got, want) {
				t.Errorf("got %v, %v, but protojson has %v", got, err, want)
			}
		}
	})
}

func TestResultsHaveTheTextOfPackageJSON(t *testing.T) {
	texts := []string{"", "r1", "s:a:1", `a"b`, `a\b`, "<é\u2028>", "a\nb"}
	for _, owner := range texts {
		for _, cursor := range texts {
			for _, warning := range texts[:2] {
				r := &routerv1.PublishResponse{Owner: owner, Cursor: cursor}
				if warning != "" {
					r.Warning = &warning
				}
				if got, want := string(encode(r)), string(marshal(r)); got != want {
					t.Errorf("got %s, want %s", got, want)
				}
			}
		}
	}
}
