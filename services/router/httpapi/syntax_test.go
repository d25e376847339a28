package httpapi

import (
	"fmt"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	routerv1 "github.com/skein-mesh/skein/proto/gen/skein/router/v1"
)

func TestMistakesInABodyAreNamed(t *testing.T) {
	for body, want := range map[string]string{
		`{"payload": {"é": NaN}}`:                         "invalid JSON at line 1, column 19: JSON has no NaN",
		`{"payload": {"a": -Infinity}}`:                   "no NaN or Infinity",
		"{\"payload\": {\"a\": 1},\n}":                    "line 2, column 1: remove the comma before }",
		`{'topic': 'a'}`:                                  "straight double quotes",
		"{\u00a0}":                                        "invalid character U+00A0",
		`{"payload": {“a”: 1}}`:                           "line 1, column 14: strings need straight double quotes",
		`{"payload": {"é": 1😀}}`:                          "line 1, column 20: invalid character U+1F600",
		`{"payload": "é`:                                  "ends too early",
		`{"payload": {"a": 1}`:                            "ends too early",
		`{"payload": ` + strings.Repeat(`{"a":`, 100_000): "more than 10000 levels",
		"{\"payload\": {},\n\"topik\": 1}":                `body: unknown field "topik"`,
		`{"messages": [{"payload": {"a": 1}}, 3]}`:        "messages: must be a list of JSON objects",
		`{"topic": "a", "topic": "b", "payload": {}}`:     `duplicate field "topic"`,
		`{"payload": {}, "p\u0061yload": null}`:           `duplicate field "payload"`,
		`{"topic": "\ud83d"}`:                             "topic: has half a surrogate pair",
		"{\"payload\": {\"a\": \"\xff\"}}":                "must be UTF-8",
		`{"payload": {"a": "\ud83d", "b": 1e999}}`:        "<nil>",
		`{"payload": {}} {}`:                              "line 1, column 17",
		"\ufeff" + `{"payload": {"a": 1}}`:                "<nil>",
	} {
		var request proto.Message = &routerv1.PublishRequest{}
		if strings.Contains(body, "messages") {
			request = &routerv1.PublishBatchRequest{}
		}
		if err := unmarshal([]byte(body), request); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%.50s: got %v, want %s", body, err, want)
		}
	}
}
