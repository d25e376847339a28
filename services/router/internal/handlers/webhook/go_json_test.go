package webhook

import (
	"fmt"
	"strings"
	"testing"

	handlerv1 "github.com/skein-mesh/skein/proto/gen/skein/handler/v1"
	"github.com/skein-mesh/skein/services/router/internal/handlers/pool"
)

// These tests fail if a release of Go changes what encoding/json accepts, or how it reports the rest.

func TestWhatEncodingJSONAccepts(t *testing.T) {
	nested := func(depth int) string {
		return `{"assigns":` + strings.Repeat(`{"a":`, depth-1) + "1" + strings.Repeat("}", depth)
	}
	for body, want := range map[string]string{
		`{"reply":1,"reply":2}`:                        "<nil>",
		`{"reply":"\ud800"}`:                           "<nil>",
		`{"expires_at":"2030-01-31T12:00:00.5+01:00"}`: "<nil>",
		`{"expires_at":"2030-01-31 12:00:00Z"}`:        "must be a time",
		`{"expires_at":"2030-01-31T12:00:00"}`:         "must be a time",
		`{"rejection":{"http_status":401.0}}`:          "must be a positive integer",
		`{"rejection":{"http_status":"401"}}`:          "must be a positive integer",
		`{"rejection":{"http_status":4294967296}}`:     "must be a positive integer",
		`{"user":"a",}`:                                "at byte 13",
		`{"user":"a"} {}`:                              "at byte 14",
		`{"user":"a`:                                   "at byte 10",
		"{\"user\":\"\n\"}":                            "at byte 10",
		nested(10_000):                                 "<nil>",
		nested(10_001):                                 "must be JSON",
	} {
		err := decode([]byte(body), new(handlerv1.JoinResponse).ProtoReflect())
		if !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%.50s: got %v, want %s", body, err, want)
		}
	}
}

func TestEncodingJSONRecognizesEachCut(t *testing.T) {
	const whole = `{"a":[true,null,-1.5e3,"\u00e9é\n"],"b":{}}`
	untilClose := pool.Response{Unframed: true}
	for end := range len(whole) + 1 {
		if got, want := mayBeCut(untilClose, []byte(whole[:end])), end < len(whole); got != want {
			t.Errorf("%s: got %t, want %t", whole[:end], got, want)
		}
	}
}

func TestEncodingJSONFindsTheReason(t *testing.T) {
	for body, want := range map[string]string{
		`{"reason":"a","reason":"b"}`: "b",
		`{"Reason":"a"}`:              "",
		`{"error":{"message":"a"}}`:   "a",
		"\"a\xff\"":                   "a\ufffd",
		`null`:                        "",
	} {
		if got := reason([]byte(body)); got != want {
			t.Errorf("%s: got %q, want %q", body, got, want)
		}
	}
}
