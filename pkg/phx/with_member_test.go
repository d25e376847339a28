package phx_test

import (
	"encoding/json"
	"reflect"
	"testing"

	"github.com/skein-mesh/skein/pkg/phx"
)

// Another parser reads the new value, and the same values of all other members.
func FuzzWithMember(f *testing.F) {
	for _, object := range []string{`{}`, ` { "from" : 1 , "a\"":[{"from":2}] } `, `{"fr\u006fm":1,"":1e3,"from":"}"}`,
		`{"a":"\ud83d","\ude00":1e999,"b":2}`} {
		f.Add([]byte(object))
	}
	f.Fuzz(func(t *testing.T, object []byte) {
		changed := phx.WithMember(object, "from", []byte(`"ada"`))
		var got, want map[string]json.RawMessage
		if json.Unmarshal(object, &want) != nil || want == nil {
			return
		}
		want["from"] = []byte(`"ada"`)
		if err := json.Unmarshal(changed, &got); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%s became %s: %v", object, changed, err)
		}
	})
}
