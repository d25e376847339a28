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

const (
	whiteSpace    = " \t\r\n"
	byteOrderMark = "\ufeff"
)

// splitMessages returns the texts of the messages in a JSON array or in NDJSON, which are parts of body, and their
// number. It looks only at brackets, quotes and lines, so that a message that is not JSON leaves its neighbours intact.
// declaresLines means that the Content-Type is that of NDJSON.
func splitMessages(body []byte, declaresLines bool) (texts iter.Seq[[]byte], count int, err error) {
	texts, inLines, err := messageTexts(bytes.TrimPrefix(body, []byte(byteOrderMark)), declaresLines)
	if err != nil {
		return nil, 0, unreadable(err)
	}

	for text := range texts {
		if count == maxOrdered {
			problem := fmt.Sprintf("the request has more than %d messages; send fewer", maxOrdered)
			return nil, 0, httpError{http.StatusRequestEntityTooLarge, status.Error(codes.ResourceExhausted, problem)}
		}
		if inLines {
			if err := checkLine(text, count); err != nil {
				return nil, 0, unreadable(err)
			}
		}
		count++
	}
	return texts, count, nil
}

func unreadable(cause error) error {
	return status.Errorf(codes.InvalidArgument, "body: %v; nothing was published", cause)
}

// checkLine returns an error if the line breaks of NDJSON are not between its messages. That fails the whole request:
// a consumer acknowledges refused messages, and would lose the valid ones in such lines.
func checkLine(text []byte, index int) error {
	const advice = `each message needs its own line, which ends with \n`

	text = bytes.TrimPrefix(text, []byte(byteOrderMark))
	isBrokenBlock := bytes.Contains(text, []byte("\n")) && !phx.WellFormed(text)
	if string(text) == "{" || isBrokenBlock {
		return fmt.Errorf("message %d has several lines, and is not valid JSON; %s", index, advice)
	}
	if !bytes.HasPrefix(text, []byte("{")) {
		return nil
	}

	length := bracketed(text)
	gap, _, continues := bytes.Cut(text[length:], []byte("{"))
	if length > 0 && continues && !bytes.Contains(gap, []byte(`"`)) {
		const problem = "another message follows message %d without a line break; %s (with curl, use --data-binary)"
		return fmt.Errorf(problem, index, advice)
	}
	return nil
}

// messageTexts chooses between the two forms of a body.
func messageTexts(body []byte, declaresLines bool) (texts iter.Seq[[]byte], inLines bool, err error) {
	text := trim(body)
	if !bytes.HasPrefix(text, []byte("[")) {
		return lineTexts(body), true, nil
	}

	length := bracketed(text)
	if length == len(text) && text[length-1] == ']' {
		return elementTexts(text[1 : length-1]), false, nil
	}

	// The first line of NDJSON can be a bad message that begins like an array.
	endsInFirstLine := length > 0 && length <= bytes.IndexByte(text, '\n')
	if declaresLines || endsInFirstLine {
		return lineTexts(body), true, nil
	}
	return nil, false, cmp.Or(checkSyntax(text), errors.New("the array is incomplete"))
}

// elementTexts returns the elements of an array without its brackets.
func elementTexts(list []byte) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		var n nesting
		start := 0
		for end := 0; end < len(list); {
			end += n.read(list[end:])
			if list[end-1] != ',' || n.open() {
				continue
			}
			if !yield(trim(list[start : end-1])) {
				return
			}
			start = end
		}

		if last := trim(list[start:]); len(last) > 0 {
			yield(last)
		}
	}
}

// lineTexts returns the messages of NDJSON. A message can have several lines, as jq prints it. If its brackets never
// close, nothing shows where it ends, so each of its lines counts as a message.
func lineTexts(body []byte) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		for rest := body; len(rest) > 0; {
			span := rest[:spanLength(rest)]
			rest = rest[len(span):]

			span = trim(span)
			if bytes.Contains(span, []byte("\n")) && bracketed(span) == len(span) {
				if !yield(span) {
					return
				}
				continue
			}

			for line := range bytes.Lines(span) {
				if text := trim(line); len(text) > 0 && !yield(text) {
					return
				}
			}
		}
	}
}

// spanLength returns the length of the lines until the brackets of the first one have closed, or until they cannot.
func spanLength(text []byte) (length int) {
	var n nesting
	for line := range bytes.Lines(text) {
		length += len(line)
		for len(line) > 0 {
			line = line[n.read(line):]
		}
		if n.depth <= 0 || n.quoted { // JSON has no line break in a string
			break
		}
	}
	return length
}

func trim(text []byte) []byte { return bytes.Trim(text, whiteSpace) }

// bracketed returns the length of the array or object at the start of text, or 0 if it does not end.
func bracketed(text []byte) int {
	var n nesting
	length := n.read(text)
	if n.open() {
		return 0
	}
	return length
}

// nesting follows the brackets and strings of JSON, and accepts anything between them.
type nesting struct {
	depth  int
	quoted bool // the text has ended within a string
}

func (n *nesting) open() bool { return n.depth > 0 || n.quoted }

// read consumes text up to the first byte after which nothing is open, or to its end. It returns the number of bytes.
// It cannot continue a string of an earlier text.
func (n *nesting) read(text []byte) (length int) {
	for length < len(text) {
		c := text[length]
		length++

		switch c {
		case '"':
			length = stringEnd(text, length)
			if length > len(text) {
				n.quoted = true
				return len(text)
			}
		case '{', '[':
			n.depth++
		case '}', ']':
			n.depth--
		}

		if n.depth <= 0 {
			break
		}
	}
	return length
}

// stringEnd returns the index after the closing quote of a string that continues at i. That is beyond the text if the
// string does not end.
func stringEnd(text []byte, i int) int {
	for {
		length := bytes.IndexByte(text[i:], '"')
		if length < 0 {
			return len(text) + 1
		}

		backslashes := length - len(bytes.TrimRight(text[i:i+length], `\`))
		i += length + 1
		if backslashes%2 == 0 { // otherwise the last one escapes the quote
			return i
		}
	}
}
