package phx

import (
	"bytes"
	"encoding/base64"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"github.com/skein-mesh/skein/pkg/wsframe"
)

// Stream is the serializer for server-sent events. It decodes like [V2]. Its frames are never
// binary, and are sent only after [ParseStreamEvent]. No client can select it with the parameter
// vsn, so [Versions] does not count it.
const Stream = Versions + 1

// crlf ends the size and the data of a chunk.
const crlf = "\r\n"

// StreamEvent is a frame of [Stream]. Its fields are parts of the frame, which has one line for each
// term, and then the text as a chunk of HTTP/1.1. So all streams can share the chunk, too.
type StreamEvent struct {
	JoinRef, Ref, Topic, Event []byte // JSON terms
	Text                       []byte // for the client, including the empty line that ends an event
}

// ParseStreamEvent splits a frame of [Stream]. Its cost does not depend on the size of the payload.
func ParseStreamEvent(f wsframe.Frame) StreamEvent {
	e := StreamEvent{Text: f.Payload()}
	for _, field := range [...]*[]byte{&e.JoinRef, &e.Ref, &e.Topic, &e.Event} {
		*field, e.Text, _ = bytes.Cut(e.Text, []byte("\n"))
	}
	_, e.Text, _ = bytes.Cut(bytes.TrimSuffix(e.Text, []byte(crlf)), []byte(crlf))
	return e
}

// Payload returns the payload of the event as JSON.
func (e StreamEvent) Payload() []byte {
	line := e.Text[:len(e.Text)-len("\n\n")]
	return Members(line[bytes.LastIndexByte(line, '\n')+1+len("data: "):], "payload")[0]
}

// streamEvent encodes a [StreamEvent].
func streamEvent[P ~string | ~[]byte](a address, event string, payload P) wsframe.Frame {
	const fixed = len("\n\n\n\"\"\nevent: \ndata: " + `{"topic":,"event":"","payload":}` + "\n\nffffff" + crlf + crlf)
	size := fixed + len(a.joinRef) + len(a.ref) + 2*len(a.topic) + 3*len(event) + len(payload)
	return wsframe.Build(wsframe.Text, size, func(f []byte) []byte {
		for _, term := range [...]Term{a.joinRef, a.ref, a.topic} {
			f = append(append(f, term...), '\n')
		}
		f = append(appendQuoted(f, event), '\n')

		start := len(f)
		// EventSource has its own events "open" and "error".
		named := event != "open" && event != "error" && !strings.ContainsFunc(event, unicode.IsControl)
		if named {
			f = append(append(append(f, "event: "...), event...), '\n')
		}

		f = append(append(f, `data: {"topic":`...), a.topic...)
		f = appendQuoted(append(f, `,"event":`...), event)
		f = append(append(f, `,"payload":`...), payload...)
		for i := len(f) - len(payload); i < len(f); i++ {
			if f[i] == '\n' || f[i] == '\r' { // in JSON, these can only be white space
				f[i] = ' '
			}
		}
		f = append(f, "}\n\n"...)

		sizeLine := append(strconv.AppendInt(make([]byte, 0, 16), int64(len(f)-start), 16), crlf...)
		return append(slices.Insert(f, start, sizeLine...), crlf...)
	})
}

// asJSON returns a payload and whether it is still binary. [Stream] replaces a binary payload with
// the same object as long-poll.
func (v Version) asJSON(payload []byte, binary bool) ([]byte, bool) {
	if v != Stream || !binary {
		return payload, binary
	}
	return append(base64.StdEncoding.AppendEncode([]byte(`{"_skein_b64":"`), payload), `"}`...), false
}
