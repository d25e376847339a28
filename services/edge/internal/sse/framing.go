package sse

import (
	"strconv"

	"github.com/skein-mesh/skein/pkg/phx"
	"github.com/skein-mesh/skein/pkg/wsframe"
)

// framing is the way in which a response marks the end of its body. With chunks, a client can tell
// a crash from a planned end, and some libraries reconnect only after an error.
type framing struct {
	chunked bool // otherwise the end of the connection ends the body, as HTTP/1.0 requires
}

const (
	crlf = "\r\n"
	// sizeRoom is the maximum length of the line with the size of a chunk.
	sizeRoom = len("ffffffff" + crlf)
)

// LastChunk returns the end of a complete body; see [Conn.UseChunks].
func LastChunk() wsframe.Frame { return wsframe.Raw([]byte("0" + crlf + crlf)) }

// newPart returns a buffer for [framing.seal], to which the caller appends about size bytes.
func newPart(size int) []byte { return make([]byte, sizeRoom, sizeRoom+size+len(crlf)) }

// seal completes a part of the body in its buffer. The part must not be empty.
func (f framing) seal(part []byte) []byte {
	if !f.chunked {
		return part[sizeRoom:]
	}

	line := append(strconv.AppendInt(make([]byte, 0, sizeRoom), int64(len(part)-sizeRoom), 16), crlf...)
	start := sizeRoom - len(line)
	copy(part[start:], line)
	return append(part[start:], crlf...)
}

// copyOf returns a text as a part of the body.
func (f framing) copyOf(text []byte) []byte { return f.seal(append(newPart(len(text)), text...)) }

// shared returns an event as a part of the body, without a copy.
func (f framing) shared(frame wsframe.Frame, e phx.StreamEvent) []byte {
	if !f.chunked {
		return e.Text
	}
	return frame.Payload()[len(e.JoinRef)+len(e.Ref)+len(e.Topic)+len(e.Event)+len("\n\n\n\n"):]
}

// extend replaces the empty line at the end of a shared event with further fields. It returns the
// start of the event without a copy, and the rest.
func (f framing) extend(event, fields []byte) (start, rest []byte) {
	if !f.chunked {
		return event[:len(event)-len("\n")], fields
	}

	// The size of the shared chunk includes the empty line, so the first byte of the fields takes its place.
	rest = append([]byte{fields[0]}, crlf...)
	return event[:len(event)-len("\n"+crlf)], append(rest, f.copyOf(fields[1:])...)
}
