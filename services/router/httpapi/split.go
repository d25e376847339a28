package httpapi

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"iter"
	"net/http"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/skein-mesh/skein/pkg/phx"
)

// maxOrdered is more valid messages than fit into a body. It bounds the work for a body of tiny, invalid ones.
const maxOrdered = MaxBody / len(`{"topic":"t","event":"e"}`)

const whiteSpace = " \t\r\n"

// splitMessages returns the texts of the messages in a JSON array or in NDJSON, which are parts of body. It looks only
// at brackets, quotes and lines, so that a message that is not JSON leaves its neighbours intact. declaresLines means
// that the Content-Type is that of NDJSON.
func splitMessages(body []byte, declaresLines bool) ([][]byte, error) {
	texts, err := messageTexts(bytes.TrimPrefix(body, []byte("\ufeff")), declaresLines)
	if err != nil {
		return nil, status.Errorf(codes.InvalidArgument, "body: %v; nothing was published", err)
	}

	var all [][]byte
	for text := range texts {
		if len(all) == maxOrdered {
			problem := fmt.Sprintf("the request has more than %d messages; send fewer", maxOrdered)
			return nil, httpError{http.StatusRequestEntityTooLarge, status.Error(codes.ResourceExhausted, problem)}
		}
		all = append(all, bytes.Trim(text, whiteSpace))
	}
	return all, nil
}

// messageTexts chooses between the two forms of a body.
func messageTexts(body []byte, declaresLines bool) (iter.Seq[[]byte], error) {
	text := bytes.Trim(body, whiteSpace)
	if !bytes.HasPrefix(text, []byte("[")) {
		return lineTexts(body), nil
	}

	length := bracketed(text)
	if length == len(text) && text[length-1] == ']' {
		return elementTexts(text[1 : length-1]), nil
	}

	// The first line of NDJSON can be a bad message that begins like an array.
	endsInFirstLine := length > 0 && length <= bytes.IndexByte(text, '\n')
	if declaresLines || endsInFirstLine {
		return lineTexts(body), nil
	}
	return nil, cmp.Or(checkSyntax(text), errors.New("the array is incomplete"))
}

// elementTexts returns the elements of an array without its brackets.
func elementTexts(list []byte) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		var n nesting
		start := 0
		for i, c := range list {
			n.read(c)
			if c != ',' || n.open() {
				continue
			}
			if !yield(list[start:i]) {
				return
			}
			start = i + 1
		}

		if !blank(list[start:]) {
			yield(list[start:])
		}
	}
}

// lineTexts returns the messages of NDJSON. A message can have several lines if it is indented, as jq prints it.
func lineTexts(body []byte) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		if phx.WellFormed(body) { // a body for /v1/publish, in any layout
			yield(body)
			return
		}

		for rest := body; len(rest) > 0; {
			text := rest[:messageLength(rest)]
			rest = rest[len(text):]
			if !blank(text) && !yield(text) {
				return
			}
		}
	}
}

// messageLength returns the length of the first message of NDJSON. A message that was cut never closes its brackets,
// so it also ends before a line that is not indented further than its first one.
func messageLength(text []byte) (length int) {
	var n nesting
	margin := indentation(text)
	for line := range bytes.Lines(text) {
		indent := indentation(line)
		continues := indent > margin || blank(line) || line[indent] == '}'
		if length > 0 && !continues {
			break
		}

		length += len(line)
		for _, c := range line {
			n.read(c)
		}
		if n.depth <= 0 || n.quoted { // JSON has no line break in a string
			break
		}
	}
	return length
}

func indentation(line []byte) int { return len(line) - len(bytes.TrimLeft(line, " \t")) }

func blank(text []byte) bool { return len(bytes.TrimLeft(text, whiteSpace)) == 0 }

// bracketed returns the length of the array at the start of text, or 0 if it does not end.
func bracketed(text []byte) int {
	var n nesting
	for i, c := range text {
		n.read(c)
		if !n.open() {
			return i + 1
		}
	}
	return 0
}

// nesting follows the brackets and strings of JSON, and accepts anything between them.
type nesting struct {
	depth   int
	quoted  bool
	escaped bool
}

func (n *nesting) open() bool { return n.depth > 0 || n.quoted }

func (n *nesting) read(c byte) {
	switch {
	case n.escaped:
		n.escaped = false
	case c == '"':
		n.quoted = !n.quoted
	case n.quoted:
		n.escaped = c == '\\'
	case c == '{' || c == '[':
		n.depth++
	case c == '}' || c == ']':
		n.depth--
	}
}
