package httpapi

import (
	"bytes"
	"encoding/json"
	"slices"
	"strings"
	"testing"
)

// The messages of a body are those that encoding/json finds, and no line takes its neighbours with it.
func FuzzSplitMessages(f *testing.F) {
	for _, seed := range []string{
		``, `[]`, `[{"a":"],\"\\"}, [1,2], null]`, "{\n  \"a\": [\n    {}\n  ]\n}", `{"a":`, `{"a":"b`, `[1,`, `}`,
		"\ufeff[{}]", "{}\r\n\r\n{}", "[\xff]", `[{]}`, `{}{}`, `{`, `["\\\"", "\\\\", ""]`, `["a\`,
	} {
		f.Add([]byte(seed))
	}

	f.Fuzz(func(t *testing.T, body []byte) {
		texts, err := allMessages(body, false)
		if err == nil && !bytes.Equal(content(bytes.Join(texts, nil)), content(body)) {
			t.Fatalf("the messages %q are not the whole body", texts)
		}

		var elements []json.RawMessage
		isArray := json.Unmarshal(body, &elements) == nil && elements != nil
		same := func(text []byte, element json.RawMessage) bool { return bytes.Equal(text, element) }
		if isArray && (err != nil || !slices.EqualFunc(texts, elements, same)) {
			t.Fatalf("got %q, %v, want %q", texts, err, elements)
		}

		const good = `{"topic":"t","event":"e"}`
		line := strings.ReplaceAll(string(body), "\n", " ")
		texts, err = allMessages([]byte(good+"\n"+line+"\n"+good), true)
		if checkLine(trim([]byte(line)), 1) != nil && err != nil {
			return
		}
		if err != nil || len(texts) > 3 || string(texts[0]) != good || string(texts[len(texts)-1]) != good {
			t.Fatalf("between two good lines: got %q, %v", texts, err)
		}
	})
}

func allMessages(body []byte, declaresLines bool) ([][]byte, error) {
	texts, _, err := splitMessages(body, declaresLines)
	if err != nil {
		return nil, err
	}
	return slices.Collect(texts), nil
}

// content returns a text without the bytes that can frame its messages.
func content(text []byte) []byte {
	frames := func(c byte) bool { return strings.IndexByte("[],\ufeff"+whiteSpace, c) >= 0 }
	return slices.DeleteFunc(slices.Clone(text), frames)
}
