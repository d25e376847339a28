package pushkey_test

import (
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/skein-mesh/skein/internal/pushkey"
)

func TestParse(t *testing.T) {
	type result struct {
		key      string
		next, ok bool
	}
	for ref, want := range map[string]result{
		"7":                 {},
		"7;next":            {},
		"7;key=a":           {"a", false, true},
		"7;key=":            {"", false, true},
		"7;next;key=a":      {"a", true, true},
		"7;key=a;next;key=": {"a;next;key=", false, true},
	} {
		var got result
		if got.key, got.next, got.ok = pushkey.Parse(ref); got != want {
			t.Errorf("%s: got %+v, want %+v", ref, got, want)
		}
	}
}

func TestTake(t *testing.T) {
	type result struct {
		rest, key string
		next, ok  bool
	}
	for payload, want := range map[string]result{
		`{"n": 1.0, "_skein": {"key": "a"}, "list": [1, 2]}`: {`{"n":1.0,"list":[1, 2]}`, "a", false, true},
		`{"_skein": {"next": true, "key": "\u00e9"}}`:        {`{}`, "é", true, true},
		`{"_skein": {"key": null}}`:                          {`{}`, "", false, true},
		`{"_skein": {"since": "a"}}`:                         {},
		`{"_skein": "a"}`:                                    {},
		`{"inner": {"_skein": {"key": "a"}}}`:                {},
		`["_skein", {"key": "a"}]`:                           {},
		`{"key": "a"}`:                                       {},
	} {
		if !want.ok {
			want.rest = payload
		}
		rest, key, next, ok := pushkey.Take([]byte(payload))
		if got := (result{string(rest), key, next, ok}); got != want {
			t.Errorf("%s: got %+v, want %+v", payload, got, want)
		}
	}
}

func TestOnlyRepetitionsHaveTheSameKey(t *testing.T) {
	ada := pushkey.Push{User: "ada", Topic: "t", Key: "k", Event: "e", Payload: []byte("1")}
	changed := ada
	changed.Payload = []byte("2")
	if ada.Scoped() != changed.Scoped() {
		t.Error("the payload changes the key of a user")
	}
	seen := map[string]int{}
	for i, key := range []string{
		ada.Scoped(), pushkey.Nth(ada.Scoped(), 0), pushkey.Nth(ada.Scoped(), 1),
		pushkey.Push{User: "bob", Topic: "t", Key: "k"}.Scoped(),
		pushkey.Push{User: "ada", Topic: "u", Key: "k"}.Scoped(),
		pushkey.Push{User: "ad", Topic: "at", Key: "k"}.Scoped(),
		pushkey.Push{Topic: "t", Key: "k", Event: "e", Payload: []byte("1")}.Scoped(),
		pushkey.Push{Topic: "t", Key: "k", Event: "e", Payload: []byte("2")}.Scoped(),
		pushkey.Push{Topic: "t", Key: "k", Event: "f", Payload: []byte("1")}.Scoped(),
	} {
		if j, twice := seen[key]; twice {
			t.Errorf("keys %d and %d are equal", j, i)
		}
		if seen[key] = i; utf8.ValidString(key) {
			t.Errorf("a backend can use key %d", i)
		}
	}
}

func TestContentIgnoresOnlyOrderAndSpaces(t *testing.T) {
	if pushkey.Content("e", []byte(`{"a":1,"b":[{"c":2,"d":3}]}`), false) != pushkey.Content("e", []byte(` {"b": [{"d": 3, "c": 2}], "a": 1}`), false) {
		t.Error("the order of members changes the content")
	}
	seen := map[string]string{pushkey.Content("f", []byte("1"), false): "another event", pushkey.Content("e", []byte("1"), true): "binary data"}
	long := strings.Repeat("x", 100_000)
	for _, payload := range []string{
		`1`, `"1"`, `{}`, `[]`, `[[]]`, `[1,2]`, `[2,1]`, `[12]`, `{"a":1,"b":2}`, `{"a":2,"b":1}`, `{"a":1,"a":2}`, `{"a":2,"a":1}`,
		`{"a":{"b":1}}`, `{"a":{},"b":1}`, `[[[[[[[[[[1]]]]]]]]]]`, `[[[[[[[[[[2]]]]]]]]]]`, `["` + long + `",1]`, `["` + long + `",2]`,
	} {
		content := pushkey.Content("e", []byte(payload), false)
		if other, twice := seen[content]; twice {
			t.Errorf("%.40s has the content of %.40s", payload, other)
		}
		seen[content] = payload
	}
}
