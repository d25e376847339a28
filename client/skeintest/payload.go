package skeintest

import (
	"bytes"
	"encoding/json"
	"math/big"
	"slices"
	"testing"
)

// encode fails the test for an invalid payload, which a test that expects a rejection must not take for one.
func encode(tb testing.TB, payload any) json.RawMessage {
	tb.Helper()
	if text, ok := payload.(string); ok {
		payload = json.RawMessage(text)
	}

	encoded, err := json.Marshal(payload)
	switch {
	case err != nil:
		tb.Fatalf("skeintest: invalid payload: %v", err)
	case string(encoded) == "null":
		return json.RawMessage("{}")
	case encoded[0] != '{':
		tb.Fatalf("skeintest: the payload %s is not a JSON object", encoded)
	}
	return encoded
}

func decode(tb testing.TB, text json.RawMessage) any {
	tb.Helper()
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.UseNumber() // large ids can differ and still have the same float64

	var value any
	if err := decoder.Decode(&value); err != nil {
		tb.Fatalf("skeintest: payload %s: %v", text, err)
	}
	return value
}

// contains reports whether two JSON values are equal, apart from fields that only the objects of got have.
func contains(got, want any) bool {
	switch want := want.(type) {
	case map[string]any:
		object, ok := got.(map[string]any)
		for name, wanted := range want {
			value, found := object[name]
			if !found || !contains(value, wanted) {
				return false
			}
		}
		return ok
	case []any:
		list, ok := got.([]any)
		return ok && slices.EqualFunc(list, want, contains)
	case json.Number:
		number, ok := got.(json.Number)
		return ok && sameNumber(number, want)
	}
	return got == want
}

func sameNumber(a, b json.Number) bool {
	x, validX := new(big.Rat).SetString(a.String())
	y, validY := new(big.Rat).SetString(b.String())
	return validX && validY && x.Cmp(y) == 0
}
