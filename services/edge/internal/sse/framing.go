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
	// The frame has one line for each of these four terms. The rest is a complete chunk: size, CRLF, text, CRLF.
	return frame.Payload()[len(e.JoinRef)+len(e.Ref)+len(e.Topic)+len(e.Event)+len("\n\n\n\n"):]
}

// extend replaces the empty line at the end of an event with further fields, which must end with an empty line
// themselves. event is a result of [framing.shared]. The caller sends start, which is not a copy, and then rest.
func (f framing) extend(event, fields []byte) (start, rest []byte) {
	if !f.chunked {
		return event[:len(event)-len("\n")], fields
	}

	// Other streams share the chunk, so its size cannot change, and still counts the removed newline. The first byte of
	// the fields fills that place and completes the chunk. The other bytes follow in a second chunk.
	rest = append([]byte{fields[0]}, crlf...)
	return event[:len(event)-len("\n"+crlf)], append(rest, f.copyOf(fields[1:])...)
}
