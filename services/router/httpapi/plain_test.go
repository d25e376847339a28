package httpapi

import (
	"fmt"
	"testing"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	routerv1 "github.com/skein-mesh/skein/proto/gen/skein/router/v1"
)

const usualPublish = `{"topic":"room:\u00e9", "event":"e", "idempotencyKey":"k", "skip_history":true, "payload":{"b":1,"a":[2]}}`

func TestUsualPublishesArePlain(t *testing.T) {
	if !decodePlain([]byte(usualPublish), new(routerv1.PublishRequest)) || !decodePlain([]byte(`{"messages":[`+usualPublish+`]}`), new(routerv1.PublishBatchRequest)) {
		t.Error("a usual request needs the translation")
	}
}

func TestEveryFieldOfAPublishIsPlain(t *testing.T) {
	values := map[protoreflect.Kind]string{protoreflect.StringKind: `"a"`, protoreflect.BoolKind: "true", protoreflect.MessageKind: "{}"}
	fields := new(routerv1.PublishRequest).ProtoReflect().Descriptor().Fields()
	for i := range fields.Len() {
		field := fields.Get(i)
		for _, name := range []string{field.TextName(), field.JSONName()} {
			r := new(routerv1.PublishRequest)
			if !decodePlain(fmt.Appendf(nil, "{%q:%s}", name, values[field.Kind()]), r) || !r.ProtoReflect().Has(field) {
				t.Errorf("%s: got %v", name, r)
			}
		}
	}
}

func FuzzPlainAgreesWithTheTranslation(f *testing.F) {
	for _, text := range []string{
		usualPublish, `{"topic":"a","topic":"b"}`, `{"exclude_user":"a","excludeUser":"b"}`, `{"topic":"\ud800"}`, `{"topic":"a"} x`, `{"payload":{,}}`,
		`{"topic":"a",}`, `{"payload":null}`, `{"topic":""}`, `["topic"]`, "{\"topic\":\"\xff\"}", `{"skip_history":false}`,
	} {
		f.Add([]byte(text))
		f.Add([]byte(`{"messages":[` + text + `]}`))
	}
	f.Fuzz(func(t *testing.T, text []byte) {
		for _, plain := range []proto.Message{new(routerv1.PublishRequest), new(routerv1.PublishBatchRequest)} {
			translated := proto.Clone(plain)
			if !decodePlain(text, plain) {
				continue
			}
			if err := decode(text, translated); err != nil || !proto.Equal(plain, translated) {
				t.Errorf("got %v, but the translation has %v, %v", plain, translated, err)
			}
		}
	})
}

func TestResultsHaveTheTextOfPackageJSON(t *testing.T) {
	texts := []string{"", "r1", "s:a:1", `a"b`, `a\b`, "<é\u2028>", "a\nb"}
	for _, owner := range texts {
		for _, cursor := range texts {
			for _, warning := range texts[:2] {
				r := publishResult{Owner: owner, Cursor: cursor, Warning: warning}
				if got, want := string(r.text()), string(marshal(r)); got != want {
					t.Errorf("got %s, want %s", got, want)
				}
			}
		}
	}
}
