// Package wsframe encodes and decodes WebSocket frames (RFC 6455, section 5). This
// includes compressed frames (RFC 7692, permessage-deflate without context takeover).
package wsframe

import "encoding/binary"

// Opcode is the kind of a frame (RFC 6455, section 5.2).
type Opcode byte

// The opcodes of RFC 6455.
const (
	Continuation Opcode = 0x0
	Text         Opcode = 0x1
	Binary       Opcode = 0x2
	Close        Opcode = 0x8
	Ping         Opcode = 0x9
	Pong         Opcode = 0xA
)

// Code is the reason for closing a connection (RFC 6455, section 7.4).
type Code uint16

// Close codes that Skein sends or receives. The table in pkg/phx/ending.go has the reason for
// each code, and the reaction of clients.
const (
	CodeNormal     Code = 1000
	CodeGoingAway  Code = 1001
	CodeProtocol   Code = 1002
	CodeNoStatus   Code = 1005 // never sent: a close frame without a code
	CodeAbnormal   Code = 1006 // never sent: the connection broke
	CodeBadPayload Code = 1007
	CodePolicy     Code = 1008
	CodeTooBig     Code = 1009
	CodeInternal   Code = 1011
	CodeRestart    Code = 1012
	CodeTryAgain   Code = 1013
)

// Frame is one unmasked, final frame from a server. It is encoded once, and shared by all
// connections that receive it. It is immutable.
type Frame struct {
	wire   []byte
	header uint8 // length of the header in wire
}

// MaxHeader is the maximum length of an unmasked frame's header, in bytes.
const MaxHeader = 10

// New returns the frame with the given payload, which it copies.
func New(op Opcode, payload []byte) Frame {
	return Build(op, len(payload), func(b []byte) []byte { return append(b, payload...) })
}

// Raw returns bytes that are sent as they are, to a connection that is no WebSocket. It does not
// copy them. The result has no header, and so no opcode.
func Raw(data []byte) Frame { return Frame{wire: data} }

// Build returns a frame whose payload fill appends. size is the expected length of the
// payload in bytes. The right size saves a copy, and a wrong size does no harm.
func Build(op Opcode, size int, fill func([]byte) []byte) Frame {
	return seal(op, fill(make([]byte, MaxHeader, MaxHeader+size)))
}

// seal writes the header directly before the payload. The first MaxHeader bytes of buf
// are reserved for it.
func seal(op Opcode, buf []byte) Frame {
	n := len(buf) - MaxHeader
	h := headerLen(n)
	wire := buf[MaxHeader-h:]
	putHeader(wire, op, n)
	return Frame{wire: wire, header: uint8(h)} //nolint:gosec // at most MaxHeader
}

// Wire returns the whole frame as it is sent. Do not change it.
func (f Frame) Wire() []byte { return f.wire }

// Payload returns the payload of the frame. Do not change it.
func (f Frame) Payload() []byte { return f.wire[f.header:] }

// Op returns the opcode of the frame.
func (f Frame) Op() Opcode { return Opcode(f.wire[0] & 0x0f) }

// Deflated reports whether the payload is compressed, see [Deflate].
func (f Frame) Deflated() bool { return f.wire[0]&rsv1 != 0 }

// Len returns the size of the whole frame in bytes.
func (f Frame) Len() int { return len(f.wire) }

func headerLen(payload int) int {
	switch {
	case payload < 126:
		return 2
	case payload <= 0xffff:
		return 4
	default:
		return 10
	}
}

func putHeader(b []byte, op Opcode, payload int) {
	b[0] = 0x80 | byte(op)
	switch {
	case payload < 126:
		b[1] = byte(payload) //nolint:gosec // checked above
	case payload <= 0xffff:
		b[1] = 126
		binary.BigEndian.PutUint16(b[2:], uint16(payload))
	default:
		b[1] = 127
		binary.BigEndian.PutUint64(b[2:], uint64(payload))
	}
}
